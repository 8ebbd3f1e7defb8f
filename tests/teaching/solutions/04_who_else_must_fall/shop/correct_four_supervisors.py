# The dependents of prices have their own supervisor, and so do the independent parts.
def part(name, **options):
    return child(Receipt, id=name, name=name, **options)


def shop():
    till = supervisor([part("till")], id="tills", strategy="one_for_all")
    sales = supervisor([part("prices"), part("seats"), till], id="sales", strategy="rest_for_one")
    lobby = supervisor([part("receipt", restart="transient"), part("visitors")], id="lobby")
    return supervisor([sales, lobby])
