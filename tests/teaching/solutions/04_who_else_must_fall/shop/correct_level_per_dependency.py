# Nests one supervisor per dependency, and gives the independent parts a branch of their own.
def part(name, **options):
    return child(Receipt, id=name, name=name, **options)


def shop():
    counter = supervisor([part("till")], id="counter")
    seating = supervisor([part("seats"), counter], id="seating", strategy="one_for_all")
    sales = supervisor([part("prices"), seating], id="sales", strategy="one_for_all")
    lobby = supervisor([part("receipt", restart="transient"), part("visitors")], id="lobby")
    return supervisor([lobby, sales])
