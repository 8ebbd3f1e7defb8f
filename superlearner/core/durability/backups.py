"""When the files of a state directory that is in use are those of one moment."""

from collections.abc import Mapping

#: The files of a state directory by relative path, each with a value that changes if the file is replaced.
Listing = Mapping[str, object]
#: A file with such a suffix is deleted only after a newer one has superseded it, or with its sandbox's spec.
_SUPERSEDED = (".checkpoint", ".segment")


def is_consistent(earlier: Listing, later: Listing) -> bool:
    """Return whether `later` has the state of the moment between two listings, although each of them took time.

    That is so if nothing was written meanwhile. Deleting old checkpoints changes no state, and never has to stop.

    >>> files = {"ann/spec": 1, "ann/1-7.checkpoint": 2, "ann/1-8.checkpoint": 3}
    >>> is_consistent(files, {"ann/spec": 1, "ann/1-8.checkpoint": 3})
    True
    >>> is_consistent(files, files | {"ann/1-9.checkpoint": 4}), is_consistent(files, files | {"ann/spec": 4})
    (False, False)
    >>> is_consistent(files, {"ann/1-8.checkpoint": 3})
    False
    """
    deleted = earlier.keys() - later.keys()
    return later.items() <= earlier.items() and all(name.endswith(_SUPERSEDED) for name in deleted)
