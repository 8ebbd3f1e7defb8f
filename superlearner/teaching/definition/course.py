"""Where the course's lessons are installed, and the lessons that a student has added."""

from pathlib import Path

from superlearner.teaching.definition.progress_path import default_path

#: The tour, which is listed with part one.
TOUR = "00_start_here"
#: The one notebook of the course that is not built from a lesson.
DASHBOARD = "dashboard"
#: The first lesson of part two. It has no number, so that the others keep theirs.
SERVICE = "build_a_service"
#: The lessons of parts two to four, each with the numbers of the lessons that it builds on. In part one, each lesson
#: builds on the one before. They are listed by name because a teacher's own lessons may have the same numbers.
PART_TWO: dict[str, tuple[int, ...]] = {
    SERVICE: (6,),
    "13_write_a_supervisor": (5,),
    "14_survive_a_retry_storm": (6,),
    "15_elect_a_leader": (11,),
    "16_replicate_a_register": (15,),
    "17_actors_on_dask": (6,),
    "18_on_call": (12, 17),
}
PART_THREE: dict[str, tuple[int, ...]] = {
    "19_what_happened_first": (15,),
    "20_spread_the_word": (19,),
    "21_replicate_a_log": (15,),
    "22_a_store_that_survives": (21,),
    "23_move_a_shard": (16,),
    "24_all_or_nothing": (15,),
    "25_two_clerks": (24,),
}
PART_FOUR: dict[str, tuple[int, ...]] = {
    "design_numbers": (15,),
    "design_seats": (23,),
    "design_stream": (16,),
    "design_failover": (22,),
    "design_review": (22, 24),
}
#: The numbers from here on are left to teachers. Earlier releases gave their lessons lower ones, which still work.
FIRST_OWN_NUMBER = 50
LATER_PARTS = {2: PART_TWO, 3: PART_THREE, 4: PART_FOUR}
BUILDS_ON = PART_TWO | PART_THREE | PART_FOUR
#: The short route to Raft, with what each lesson contributes. These lessons introduce what they need of the others.
RAFT_ROUTE = {
    "01_a_process_that_dies": "How a server is written here: its state, and handlers for its messages.",
    "15_elect_a_leader": "Terms, votes and majorities: Raft's election.",
    "21_replicate_a_log": "Log replication, commitment and recovery: the rest of Raft.",
    "22_a_store_that_survives": "Optional: a key-value store on top, with reads and snapshots.",
}
#: The title of each part; None stands for all other notebooks.
PART_TITLES = {
    1: "Part one: break it and fix it",
    2: "Part two: build it yourself",
    3: "Part three: protocols",
    4: "Part four: design it yourself",
    None: "More",
}
#: The lessons that cannot be simulated, and what they need real processes for.
REAL_ONLY = {"17_actors_on_dask": "runs Dask tasks", "18_on_call": "serves the REST API"}
_ELSEWHERE = "Open it with `superlearner lab` on a real cluster, or on Binder."
FINALE_NEEDS_REAL = (
    f"The script of this finale kills real processes, and the cluster here is simulated. {_ELSEWHERE}"
)


def short_name(lesson: str) -> str:
    """Return a lesson's number or first word; in part four, where all share that word, its whole name.

    >>> short_name("03_back_to_life"), short_name("break_it"), short_name("design_seats")
    ('03', 'break', 'design_seats')
    """
    return lesson if lesson in PART_FOUR else lesson.partition("_")[0]


def number_of(lesson: str) -> int | None:
    """Return the number in a lesson's name. It does not identify the lesson: a teacher's may have the same one.

    >>> number_of("03_back_to_life"), number_of("101_queues"), number_of("break_it")
    (3, 101, None)
    """
    prefix = short_name(lesson)
    return int(prefix) if prefix.isdecimal() else None


def is_called(lesson: str, name: str) -> bool:
    """Return whether `name` is a lesson's name, its short name or its number.

    >>> [is_called("03_back_to_life", name) for name in ("03_back_to_life", "3", "30")]
    [True, True, False]
    """
    return name in (lesson, short_name(lesson)) or (name.isdecimal() and number_of(lesson) == int(name))


def reading_order(lesson: str) -> tuple[str, int]:
    """Return a key that sorts lessons by name, and the course's unnumbered ones in the order in which they are taken.

    >>> sorted(["13_write_a_supervisor", "break_it", "build_a_service", "12_sale_night"], key=reading_order)
    ['12_sale_night', 'build_a_service', '13_write_a_supervisor', 'break_it']
    """
    if lesson == SERVICE:
        return ("13", 0)
    return ("design_", list(PART_FOUR).index(lesson)) if lesson in PART_FOUR else (lesson, 0)


def needs_real_cluster(lesson: str) -> str:
    """Return the notice that stands in for a lesson of `REAL_ONLY` where the cluster is simulated."""
    return (
        f"This lesson {REAL_ONLY[lesson]}, so it needs a real cluster, and the cluster here is simulated. "
        f"{_ELSEWHERE}"
    )


def course_folder() -> Path:
    """Return the folder that holds this release's ``lessons`` and ``notebooks``.

    A wheel carries them in `superlearner.teaching`. An editable installation runs in the source tree, where they lie
    beside the folder ``superlearner``.
    """
    package = Path(__file__).parents[1]
    return package if (package / "lessons").is_dir() else package.parents[1]


def added_folder() -> Path:
    """Return the folder into which ``superlearner lessons add`` installs, next to the progress file."""
    return default_path().with_name("added-lessons")
