# Restarts the right parts, but starts the till before the seats that it depends on.
def part(name, **options):
    return child(Receipt, id=name, name=name, **options)


def shop():
    counter = supervisor([part("till")], id="counter")
    seating = supervisor([counter, part("seats")], id="seating", strategy="one_for_all")
    sales = supervisor([part("prices"), seating], id="sales", strategy="rest_for_one")
    return supervisor([sales, part("receipt", restart="transient"), part("visitors")], strategy="one_for_one")
