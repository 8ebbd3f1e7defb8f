# Stages the sales by index, and commits the batch once.
class ExactTakings:
    def __init__(self):
        self.staged = {}
        self.committed = set()
        self.by_show = Counter()

    def stage(self, key, index, sale):
        self.staged.setdefault(key, {})[index] = sale

    def commit(self, key):
        sales = self.staged.pop(key, {})
        if key not in self.committed:
            self.committed.add(key)
            for show, price in sales.values():
                self.by_show[show] += price

    def totals(self):
        return dict(self.by_show)


def book_once(batch, takings):
    key = (batch.kiosk, batch.number)
    for index, sale in enumerate(batch.sales):
        takings.stage(key, index, sale).result()
    takings.commit(key).result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
