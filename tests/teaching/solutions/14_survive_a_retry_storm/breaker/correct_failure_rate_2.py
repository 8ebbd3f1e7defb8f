# Opens on eight failures among the last ten results; probes are spaced by time alone.
class Breaker:
    def __init__(self, bank):
        self.bank, self.failed, self.next_probe = bank, [], 0

    async def charge(self, order, key=None):
        probe = sum(self.failed) >= 8
        if probe and time.monotonic() < self.next_probe:
            raise Unavailable("the circuit is open")
        self.next_probe = time.monotonic() + 1.5
        try:
            reply = await self.bank.charge(order, key=key)
        except Unavailable:
            self.failed = self.failed[-9:] + [True]
            raise
        self.failed = [] if probe else self.failed[-9:] + [False]
        return reply
