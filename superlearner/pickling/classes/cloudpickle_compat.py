"""The private names of cloudpickle that superlearner uses. Importing this module checks that they exist.

The check sees names, not behaviour: the tests cover that.
"""

# ruff: noqa: SLF001

from pkgutil import resolve_name

import cloudpickle

from superlearner.errors import Unsupported

#: The tested release of cloudpickle.
TESTED = "3.1.2"
PRIVATE_NAMES = (
    "_DYNAMIC_CLASS_TRACKER_BY_CLASS",
    "_DYNAMIC_CLASS_TRACKER_BY_ID",
    "_DYNAMIC_CLASS_TRACKER_LOCK",
    "_class_setstate",
    "_decompose_typevar",
    "_dynamic_class_reduce",
    "_extract_code_globals",
    "_get_or_create_tracker_id",
    "_lookup_class_or_track",
    "_make_skeleton_class",
    "_make_skeleton_enum",
    "_make_typevar",
    "_should_pickle_by_reference",
    "dynamic_subimport",
    "Pickler._dynamic_function_reduce",
    "Pickler._function_getnewargs",
)


def _exists(name: str) -> bool:
    try:
        resolve_name(f"cloudpickle.cloudpickle:{name}")
    except ImportError, AttributeError:
        return False
    return True


if _missing := [name for name in PRIVATE_NAMES if not _exists(name)]:
    raise Unsupported(
        f"The installed cloudpickle ({cloudpickle.__version__}) lacks {', '.join(_missing)}, which superlearner needs "
        "for sending classes; nothing was started. Install cloudpickle {TESTED}, or upgrade superlearner."
    )

#: The module. Look a function up here when it is called if a hook or a simulation may wrap it.
internals = cloudpickle.cloudpickle
class_setstate = internals._class_setstate
extract_code_globals = internals._extract_code_globals
should_pickle_by_reference = internals._should_pickle_by_reference
