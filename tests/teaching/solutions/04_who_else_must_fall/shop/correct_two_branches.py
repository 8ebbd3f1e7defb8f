# The independent parts share a second supervisor.
def part(name, **options):
    return child(Receipt, id=name, name=name, **options)


def shop():
    prices, seats, till, visitors = map(part, ("prices", "seats", "till", "visitors"))
    receipt = part("receipt", restart="transient")
    sales = supervisor([prices, seats, till], id="sales", strategy="rest_for_one")
    return supervisor([supervisor([receipt, visitors], id="rest"), sales])
