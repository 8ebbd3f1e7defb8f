"""An application with a secret in an attribute."""

from dataclasses import dataclass, replace

from superlearner.otp import GenServer, Reply

#: Short, so that no summary cuts it.
SECRET = "m00nl1t"


@dataclass(frozen=True)
class Database:
    password: str = SECRET

    def copy(self):
        return replace(self)


class Keeper(GenServer):
    def init(self, state):
        return state

    def handle_call(self, request, sender, state):
        if request == "crash":
            print("about to crash", flush=True)  # noqa: T201
            raise ValueError("out of tea")
        return state if request == "forget the Reply" else Reply(request, state)
