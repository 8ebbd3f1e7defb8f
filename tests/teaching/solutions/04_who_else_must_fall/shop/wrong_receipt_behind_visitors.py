# Uses rest_for_one for the side branch too, so a crash of visitors prints the receipt again.
def part(name, **options):
    return child(Receipt, id=name, name=name, **options)


def shop():
    sales = supervisor([part("prices"), part("seats"), part("till")], id="sales", strategy="rest_for_one")
    rest = supervisor([part("visitors"), part("receipt", restart="transient")], id="rest", strategy="rest_for_one")
    return supervisor([sales, rest], strategy="one_for_one")
