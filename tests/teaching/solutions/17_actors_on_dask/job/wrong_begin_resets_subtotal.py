# Clears a batch's subtotal when its task starts, and adds the sales one by one, which fails when two runs overlap.
class ExactTakings:
    def __init__(self):
        self.batches = {}

    def begin(self, key):
        self.batches[key] = Counter()

    def add(self, key, show, price):
        self.batches[key][show] += price

    def totals(self):
        return dict(sum(self.batches.values(), Counter()))


def book_once(batch, takings):
    key = (batch.kiosk, batch.number)
    takings.begin(key).result()
    for show, price in batch.sales:
        takings.add(key, show, price).result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
