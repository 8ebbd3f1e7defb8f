# Overwrites one subtotal per batch and show, sends them together and then waits for all.
class ExactTakings:
    def __init__(self):
        self.subtotals = {}

    def put(self, show, kiosk, number, amount):
        self.subtotals.setdefault(show, {})[kiosk, number] = amount

    def totals(self):
        return {show: sum(amounts.values()) for show, amounts in self.subtotals.items()}


def book_once(batch, takings):
    subtotals = Counter()
    for show, price in batch.sales:
        subtotals[show] += price
    futures = [takings.put(show, batch.kiosk, batch.number, amount) for show, amount in subtotals.items()]
    for future in futures:
        future.result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
