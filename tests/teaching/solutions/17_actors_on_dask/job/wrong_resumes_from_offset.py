# Resumes each batch from a stored offset, so two overlapping runs both add the remaining sales.
class ExactTakings:
    def __init__(self):
        self.by_show = Counter()
        self.offsets = Counter()

    def offset(self, key):
        return self.offsets[key]

    def add(self, key, show, price):
        self.offsets[key] += 1
        self.by_show[show] += price

    def totals(self):
        return dict(self.by_show)


def book_once(batch, takings):
    key = batch.kiosk, batch.number
    for show, price in batch.sales[takings.offset(key).result() :]:
        takings.add(key, show, price).result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
