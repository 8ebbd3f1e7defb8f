# Each dependency has its own level.
def part(name, **options):
    return child(Receipt, id=name, name=name, **options)


def shop():
    prices, seats, till, visitors = map(part, ("prices", "seats", "till", "visitors"))
    receipt = part("receipt", restart="transient")
    inner = supervisor([seats, supervisor([till], id="front")], id="inner", strategy="rest_for_one")
    return supervisor([visitors, receipt, supervisor([prices, inner], id="sales", strategy="rest_for_one")])
