# The block doubles whenever one is used up, and keeps its size after a restart.
# mistake: too-high
class ThriftyKiosk(GenServer):
    def init(self, me, peers, disk):
        self.rank = sorted([me, *peers]).index(me)
        self.disk = disk
        count, self.block = disk.load() or (0, 50)
        self.first = count
        self.limit = count
        return count

    def handle_call(self, request, sender, count):
        if count == self.limit:
            if count > self.first:
                self.block = min(2 * self.block, 180)
            self.limit += self.block
            self.disk.save((self.limit, self.block))
        return Reply(3 * count + self.rank, count + 1)
