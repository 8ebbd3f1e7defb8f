# Keeps the keys in a class attribute. That is fragile, but a checkpoint includes a notebook class.
class ExactTakings:
    seen = set()

    def __init__(self):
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
