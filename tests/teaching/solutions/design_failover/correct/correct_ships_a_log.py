# Casts ship a log, replies wait for acknowledgements, and a task talks to the witness. All state is on self.
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple


async def witness(request):
    return await call("witness", request, timeout=0.3)


class Mode(Enum):
    FOLLOWER = 0
    SOLO = 1
    PAIR = 2


class Config(NamedTuple):
    term: int
    leader: str
    synced: bool


@dataclass
class Append:
    term: int
    round: int
    start: int
    entries: list


@dataclass
class Ack:
    term: int
    round: int
    length: int


class BoxOffice(GenServer):
    def init(self, me, peers, disk):
        self.me, self.other, self.disk = me, peers[0], disk
        self.promised, self.term, self.log = disk.load() or (0, 0, [])
        self.mode, self.waiting, self.round, self.acked, self.mark, self.silent = Mode.FOLLOWER, [], 0, 0, 0, 0
        self.task = asyncio.create_task(self.manage())
        return {}

    def save(self):
        self.disk.save((self.promised, self.term, self.log))

    def ship(self):
        self.round += 1
        cast(self.other, Append(self.term, self.round, self.acked, self.log[self.acked :]))

    def handle_call(self, request, sender, state):
        if self.mode is Mode.FOLLOWER:
            return Reply("retry", state)
        if request[0] == "buy" and request[1] not in dict(self.log):
            self.log.append(request[1:])
            self.save()
        answer = dict(self.log).get(request[1])
        if self.mode is Mode.SOLO:
            return Reply(answer, state)
        self.ship()
        self.waiting.append((self.round, sender, answer))
        return NoReply(state)

    def handle_cast(self, message, state):
        match message:
            case Append(term, number, start, entries) if term >= self.promised:
                self.mode, self.waiting, self.silent = Mode.FOLLOWER, [], 0
                if term > self.term or start + len(entries) > len(self.log):
                    self.promised, self.term, self.log = term, term, self.log[:start] + entries
                    self.save()
                cast(self.other, Ack(term, number, len(self.log)))
            case Ack(term, number, length) if term == self.term and self.mode is not Mode.FOLLOWER:
                self.acked, self.silent = max(self.acked, length), 0
                if self.mode is Mode.SOLO:
                    self.mode, self.mark = Mode.PAIR, len(self.log)
                while self.waiting and self.waiting[0][0] <= number:
                    reply(*self.waiting.pop(0)[1:])
        return state

    def caught_up(self):
        return self.acked >= self.mark

    async def manage(self):
        while True:
            await asyncio.sleep(0.25)
            self.silent += 1
            if self.mode is not Mode.FOLLOWER:
                self.ship()
            with suppress(CallTimeout):
                old = await witness("get")
                if self.mode is Mode.PAIR and old == (self.term, self.me, False) and self.caught_up():
                    await witness(("cas", old, old._replace(synced=True)))
                elif self.mode is not Mode.SOLO and self.silent > 3:
                    self.mode, self.waiting = Mode.FOLLOWER, []
                    if old is None or old.leader == self.me or old.synced:
                        await self.lead(old)

    async def lead(self, old):
        new = Config(old.term + 1 if old else 1, self.me, False)
        self.promised = max(self.promised, new.term)
        self.save()
        if (await witness(("cas", old, new)))[0]:
            self.mode, self.term, self.acked = Mode.SOLO, new.term, 0
            self.save()
