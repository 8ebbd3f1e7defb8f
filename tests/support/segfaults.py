"""How this system reports an invalid read. On Windows, ctypes catches one that happens during a C call."""

import os

if os.name == "nt":
    SEGFAULT_REASON, SEGFAULT_MESSAGE = f"exit code {0xC0000005}", "Windows fatal exception: access violation"
else:
    SEGFAULT_REASON, SEGFAULT_MESSAGE = "killed (SIGSEGV)", "Fatal Python error: Segmentation fault"
