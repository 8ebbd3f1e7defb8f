# A rest_for_one root, with the independent parts under a first child.
def part(name, **options):
    return child(Receipt, id=name, name=name, **options)


def shop():
    prices, seats, till, visitors = map(part, ("prices", "seats", "till", "visitors"))
    receipt = part("receipt", restart="transient")
    return supervisor([supervisor([visitors, receipt], id="rest"), prices, seats, till], strategy="rest_for_one")
