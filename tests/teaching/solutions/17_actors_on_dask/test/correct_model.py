# Compares the ledger with a dict after every add.
def scenario(cluster, ledger):
    model = {}

    def add(key, amount):
        ledger.add(key, amount).result()
        model[key] = amount
        assert ledger.total().result() == sum(model.values())

    add("a", 5)
    with cluster.chaos.explored():
        for key, amount in [("b", 5), ("a", 5), ("c", -3), ("b", 5)]:
            add(key, amount)
    for key, amount in [*model.items(), ("d", 7)]:
        add(key, amount)
