"""One finding of ``doctor``."""

from superlearner._util.immutable import immutable


@immutable
class Check:
    """One finding."""

    name: str
    ok: bool
    found: str
    #: What to do when it is not ok.
    advice: str = ""
    #: Whether superlearner cannot work without it.
    needed: bool = True

    def line(self) -> str:
        """Write the finding as one line.

        >>> print(Check("Chromium", ok=False, found="not found", advice="apt-get install it", needed=False).line())
        missing  Chromium: not found (optional) -> apt-get install it
        """
        if self.ok:
            return f"ok       {self.name}: {self.found}"
        optional = "" if self.needed else " (optional)"
        return f"missing  {self.name}: {self.found}{optional} -> {self.advice}"
