# Replies explicitly from an async handler.
from superlearner.otp import NoReply, reply


class Counter(GenServer):
    def init(self, start=0):
        return start

    async def handle_call(self, request, sender, state):
        state += request == "increment"
        reply(sender, state)
        return NoReply(state)
