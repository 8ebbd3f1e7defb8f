# Stages sales and commits them once, but two overlapping runs share one staging area.
class ExactTakings:
    def __init__(self):
        self.staged = {}
        self.committed = {}

    def begin(self, key):
        self.staged[key] = []

    def stage(self, key, sale):
        self.staged[key].append(sale)

    def commit(self, key):
        self.committed.setdefault(key, list(self.staged[key]))

    def totals(self):
        totals = Counter()
        for sales in self.committed.values():
            for show, price in sales:
                totals[show] += price
        return dict(totals)


def book_once(batch, takings):
    key = (batch.kiosk, batch.number)
    takings.begin(key).result()
    for sale in batch.sales:
        takings.stage(key, sale).result()
    takings.commit(key).result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
