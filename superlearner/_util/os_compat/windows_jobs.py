"""The job objects of Windows, which Python does not offer. The constants and structures are those of ``winnt.h``."""

import ctypes
from ctypes import byref, c_int64, c_size_t, c_uint32, c_uint64, c_void_p, sizeof

from superlearner._util.os_compat.windows_calls import SET_QUOTA, TERMINATE, call, opened, resume
from superlearner._util.signal_numbers import SIGKILL

#: The most processes of a job that are listed.
_MOST_LISTED = 4096
_MORE_DATA = 234
_PROCESS_ID_LIST = 3
_EXTENDED_LIMIT_INFORMATION = 9
_KILL_ON_JOB_CLOSE = 0x2000


class _BasicLimits(ctypes.Structure):
    _fields_ = (
        ("user_times", c_int64 * 2),
        ("flags", c_uint32),
        ("working_set_sizes", c_size_t * 2),
        ("active_processes", c_uint32),
        ("affinity", c_size_t),
        ("priority_class", c_uint32),
        ("scheduling_class", c_uint32),
    )


class _ExtendedLimits(ctypes.Structure):
    _fields_ = (("basic", _BasicLimits), ("io_counters", c_uint64 * 6), ("memory_sizes", c_size_t * 4))


class _ProcessIds(ctypes.Structure):
    _fields_ = (("assigned", c_uint32), ("listed", c_uint32), ("pids", c_size_t * _MOST_LISTED))


class Job:
    """The suspended process `root`, which is resumed, and all that it starts. They die with this process."""

    def __init__(self, root: int) -> None:
        self._job = c_void_p(call("CreateJobObjectW", None, None, returns=c_void_p))
        try:
            limits = _ExtendedLimits(_BasicLimits(flags=_KILL_ON_JOB_CLOSE))
            call(
                "SetInformationJobObject",
                self._job,
                _EXTENDED_LIMIT_INFORMATION,
                byref(limits),
                sizeof(limits),
            )
            with opened(root, SET_QUOTA | TERMINATE) as process:
                call("AssignProcessToJobObject", self._job, process)
            resume(root)
        except BaseException:
            self.close()
            raise

    def pids(self) -> list[int]:
        """Return the live members."""
        found = _ProcessIds()
        try:
            call("QueryInformationJobObject", self._job, _PROCESS_ID_LIST, byref(found), sizeof(found), None)
        except OSError as error:
            if getattr(error, "winerror", None) != _MORE_DATA:
                raise
        return list(found.pids[: found.listed])

    def kill(self) -> list[int]:
        """Kill all members, and return them."""
        members = self.pids()
        call("TerminateJobObject", self._job, -SIGKILL)
        return members

    def close(self) -> None:
        """Release the job, which kills its members."""
        call("CloseHandle", self._job)
