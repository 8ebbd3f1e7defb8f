# One key per sale; sends all the calls, then waits for them.
class ExactTakings:
    def __init__(self):
        self.seen = set()
        self.by_show = Counter()

    def add(self, key, show, price):
        if key not in self.seen:
            self.seen.add(key)
            self.by_show[show] += price

    def totals(self):
        return dict(self.by_show)


def book_once(batch, takings):
    calls = [takings.add((batch.kiosk, batch.number, i), *sale) for i, sale in enumerate(batch.sales)]
    for call in calls:
        call.result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
