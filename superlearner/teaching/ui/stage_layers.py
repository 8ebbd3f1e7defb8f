"""The layers of the stage that each lesson has introduced, and needs for its subject."""

_TREES = ("supervisors",)
_FAILOVER = ("checkpoints", "callers", "registry", "epochs")
#: By lesson, or by lesson and question. All other lessons show every layer. ``seats`` keeps the seat map of a run in
#: which no sale went wrong, because that is the answer.
_LAYERS = {
    "01_a_process_that_dies": _TREES,
    "01_a_process_that_dies/program": (*_TREES, "checkpoints"),
    "01_a_process_that_dies/node": (*_TREES, "checkpoints"),
    "02_someone_is_watching": _TREES,
    "03_back_to_life": _TREES,
    "04_who_else_must_fall": _TREES,
    "05_storm_and_alarm": _TREES,
    "06_memory_that_survives": ("checkpoints", "callers"),
    "06_memory_that_survives/crash": (*_TREES, "checkpoints", "callers"),
    "06_memory_that_survives/twice": ("checkpoints", "callers", "seats"),
    "07_names_not_handles": _FAILOVER,
    "07_names_not_handles/note": _TREES,
    "07_names_not_handles/thanks": _TREES,
    "08_where_should_it_live": ("placement",),
    "09_moving_house": _FAILOVER,
    "09_moving_house/drain": (*_FAILOVER, "seats"),
    "09_moving_house/file": ("callers", "registry"),
    "10_slow_is_not_dead": (*_FAILOVER, "leases"),
    "10_slow_is_not_dead/late": ("callers", "epochs", "leases"),
    "10_slow_is_not_dead/challenge": ("callers", "epochs"),
    "11_split_in_two": (*_FAILOVER, "leases"),
    "11_split_in_two/alone": ("checkpoints", "callers", "leases"),
    "11_split_in_two/challenge": ("callers", "leases"),
    "12_sale_night/ann": ("callers",),
    "12_sale_night/challenge": ("checkpoints", "callers"),
}


def layers_of(lesson: str, about: str = "") -> tuple[str, ...] | None:
    """Return the stage's layers for a lesson or one of its questions; None stands for all."""
    return _LAYERS.get(f"{lesson}/{about}", _LAYERS.get(lesson))
