# The actor accepts each batch's sales strictly in order, and tells the task where to continue.
class ExactTakings:
    def __init__(self):
        self.by_show = Counter()
        self.cursor = Counter()

    def offer(self, batch_id, position, show, price):
        if position == self.cursor[batch_id]:
            self.by_show[show] += price
            self.cursor[batch_id] += 1
        return self.cursor[batch_id]

    def totals(self):
        return dict(self.by_show)


def book_once(batch, takings):
    position = 0
    while position < len(batch.sales):
        position = takings.offer((batch.kiosk, batch.number), position, *batch.sales[position]).result()


def prepare(cluster, name):
    return cluster.actor(ExactTakings, name=name, durable=True), book_once
