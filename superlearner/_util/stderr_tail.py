"""The last stderr output of a process that has exited."""

from __future__ import annotations

#: Precedes Python's thread dump after a fatal signal such as SIGSEGV.
FATAL_ERROR = "Fatal Python error: "


def last_words(output: str) -> str:
    r"""Return the line that best explains an exit: Python's fatal error, or else the last non-blank line.

    >>> last_words("one\ntwo\n\n")
    'two'
    >>> last_words("one\nFatal Python error: Aborted\n\nExtension modules: 3")
    'Fatal Python error: Aborted'
    """
    output = output.rstrip()
    fatal = output.rfind(FATAL_ERROR)
    return output[output.rfind("\n") + 1 if fatal < 0 else fatal :].partition("\n")[0].strip()
