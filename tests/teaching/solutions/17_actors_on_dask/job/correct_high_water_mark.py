# Sends the sales one by one, and the actor accepts only the next position of each batch.
class ExactTakings:
    def __init__(self):
        self.by_show, self.position = Counter(), Counter()

    def add(self, batch, position, show, price):
        if position == self.position[batch]:
            self.position[batch] += 1
            self.by_show[show] += price

    def totals(self):
        return dict(self.by_show)


def book_once(batch, takings):
    for position, (show, price) in enumerate(batch.sales):
        takings.add((batch.kiosk, batch.number), position, show, price).result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
