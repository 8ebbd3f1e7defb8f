# Each dependency is its own rest_for_one supervisor, and the independent parts share a third.
def part(name, **options):
    return child(Receipt, id=name, name=name, **options)


def shop():
    selling = supervisor([part("seats"), part("till")], id="selling", strategy="rest_for_one")
    sales = supervisor([part("prices"), selling], id="sales", strategy="rest_for_one")
    front = supervisor([part("receipt", restart="transient"), part("visitors")], id="front")
    return supervisor([front, sales], strategy="one_for_one")
