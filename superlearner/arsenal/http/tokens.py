"""The token file of ``superlearner serve``; only its owner may read it."""

import json
import os
import secrets
import time
from dataclasses import asdict
from pathlib import Path

from superlearner._util.os_compat.files import is_own, is_private
from superlearner._util.paths import state_dir, write_private, writing
from superlearner.arsenal.access import LEVELS, Token, find_token
from superlearner.errors import SuperlearnerError

#: Number of random bytes in a token.
SECRET_BYTES = 32
_MIN_SECRET_LENGTH = 16


class InvalidTokenFile(SuperlearnerError):
    """The token file is invalid; no server was started."""

    code = "token_file_broken"
    advice = "Remove it, and `superlearner serve` creates a new one."


def token_path() -> Path:
    """Return the default path of the token file."""
    return state_dir() / "tokens.json"


def new_token(name: str, access: str, expires: float | None = None) -> Token:
    """Return a new random token."""
    if access not in LEVELS:
        raise InvalidTokenFile(
            f"The access {access!r} of the token {name!r} is not one of {', '.join(LEVELS)}."
        )
    return Token(name, access, secrets.token_urlsafe(SECRET_BYTES), expires)


def write(path: Path, tokens: list[Token]) -> None:
    """Write the file atomically, readable only by its owner."""
    with writing(path, "no token was changed"):
        write_private(path, json.dumps({"tokens": [asdict(token) for token in tokens]}, indent=2))


def read(path: Path) -> list[Token]:
    """Return the tokens in a file.

    Raises
    ------
    InvalidTokenFile
        It belongs to another user, others may read or write it, or its contents are invalid.
    """
    try:
        with path.open(encoding="utf-8") as file:
            facts = os.fstat(file.fileno())
            if not (is_own(facts) and is_private(facts)):
                raise InvalidTokenFile(
                    f"The token file {path} is accessible to other users: run `chmod 600 {path}`, or remove it."
                )
            found = json.load(file)["tokens"]
        tokens = [Token(t["name"], t["access"], t["secret"], t.get("expires")) for t in found]
    except (OSError, ValueError, TypeError, KeyError) as error:
        why = error.strerror if isinstance(error, OSError) else "it is not a token file"
        raise InvalidTokenFile(f"The token file {path} cannot be read: {why}.") from None
    for token in tokens:
        texts = (token.name, token.secret)
        if not all(isinstance(text, str) and text for text in texts) or token.access not in LEVELS:
            raise InvalidTokenFile(
                f"The token file {path} has a token without a name, a secret or an access."
            )
        if token.expires is not None and not isinstance(token.expires, int | float):
            raise InvalidTokenFile(f"The token {token.name!r} in {path} has an invalid expiry time.")
        if len(token.secret) < _MIN_SECRET_LENGTH:
            raise InvalidTokenFile(f"The secret of the token {token.name!r} in {path} is too short.")
    return tokens


class TokenFile:
    """The tokens of a running server; changes of the file apply to the next request.

    A missing file is created, with a token for each access level.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self._seen: tuple[int, int, int] | None = None
        self._tokens: list[Token] = []
        if not path.exists():
            write(path, [new_token(level, level) for level in LEVELS])
        self._look()

    def find_token(self, shown: str) -> Token | None:
        """Return the token with this secret, if it is valid now."""
        self._look()
        return find_token(self._tokens, shown, time.time())

    def _look(self) -> None:
        try:
            facts = self.path.stat()
        except FileNotFoundError:
            self._tokens = []  # a removed file revokes all tokens
            self._seen = None
            return
        seen = (facts.st_ino, facts.st_mtime_ns, facts.st_mode)
        if seen != self._seen:
            self._tokens = read(self.path)
            self._seen = seen
