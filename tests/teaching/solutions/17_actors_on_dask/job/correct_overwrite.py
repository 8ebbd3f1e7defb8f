# Stores each batch under its key, and sums on demand.
class ExactTakings:
    def __init__(self):
        self.batches = {}

    def put(self, key, sales):
        self.batches[key] = sales

    def totals(self):
        totals = Counter()
        for sales in self.batches.values():
            for show, price in sales:
                totals[show] += price
        return dict(totals)


def book_once(batch, takings):
    takings.put((batch.kiosk, batch.number), batch.sales).result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
