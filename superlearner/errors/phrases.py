"""The phrases by which advice is chosen for a state that was not saved or not restored.

Such a reason is plain text in checkpoints, journals and replies, including those of earlier releases. So whoever writes
one uses these phrases, and they must not be reworded.
"""

CANNOT_BE_SAVED = "cannot be saved"
NOT_WRITTEN = "could not be written"
NOT_AWAITED = "does not await"
DASK_FUTURE = "a Dask future"
LOADING = "loading"
HELD_LOCK = "a lock is held"
UNFIT = "its classes have changed"
UNFIT_AFTER_RELOAD = f"{UNFIT} in a reload"
#: A pickle has code of another Python; and a checkpoint of one was refused, or has only been tried.
OTHER_BYTECODE = "its code was pickled by Python"
OTHER_PYTHON = "another Python has stored it"
TRIED = "its conversion was only tried"
LAZY_IMPORT = "a lazy import has failed with"
UNNAMED_SENTINEL = "is neither a global nor a class attribute"
NOT_UNPICKLED = "it cannot be unpickled here"
