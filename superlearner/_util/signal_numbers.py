"""The POSIX signals in a cluster's protocol. Where the OS lacks them, a simulated cluster uses Linux's numbers."""

import signal

SIGKILL: int = getattr(signal, "SIGKILL", 9)
SIGUSR2: int = getattr(signal, "SIGUSR2", 12)
SIGCONT: int = getattr(signal, "SIGCONT", 18)
SIGSTOP: int = getattr(signal, "SIGSTOP", 19)
SIGXCPU: int = getattr(signal, "SIGXCPU", 24)
_NAMES = {SIGKILL: "SIGKILL", SIGUSR2: "SIGUSR2", SIGCONT: "SIGCONT", SIGSTOP: "SIGSTOP", SIGXCPU: "SIGXCPU"}


def signal_name(number: int) -> str:
    """Return the name of a signal; raise `ValueError` if there is no such signal.

    >>> signal_name(9), signal_name(15)
    ('SIGKILL', 'SIGTERM')
    """
    return _NAMES.get(number) or signal.Signals(number).name
