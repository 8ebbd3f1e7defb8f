# Asks how many sales are booked and resumes there, so overlapping runs both book the rest.
class ExactTakings:
    def __init__(self):
        self.booked = Counter()
        self.by_show = Counter()

    def progress(self, key):
        return self.booked[key]

    def add(self, key, show, price):
        self.booked[key] += 1
        self.by_show[show] += price

    def totals(self):
        return dict(self.by_show)


def book_once(batch, takings):
    key = (batch.kiosk, batch.number)
    for sale in batch.sales[takings.progress(key).result() :]:
        takings.add(key, *sale).result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
