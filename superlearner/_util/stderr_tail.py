"""The last stderr output of a process that has exited."""

#: One of these precedes Python's thread dump after a crash, such as a segmentation fault.
FATAL_ERRORS = ("Fatal Python error: ", "Windows fatal exception: ")


def last_words(output: str) -> str:
    r"""Return the line that best explains an exit: Python's fatal error, or else the last non-blank line.

    >>> last_words("one\ntwo\n\n")
    'two'
    >>> last_words("one\nFatal Python error: Aborted\n\nExtension modules: 3")
    'Fatal Python error: Aborted'
    >>> last_words("Windows fatal exception: access violation\n\nCurrent thread 0x01")
    'Windows fatal exception: access violation'
    """
    output = output.rstrip()
    fatal = max(map(output.rfind, FATAL_ERRORS))
    return output[output.rfind("\n") + 1 if fatal < 0 else fatal :].partition("\n")[0].strip()
