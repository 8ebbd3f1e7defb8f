# Compares the ledger with a dict after every step, and replays all keys after the faults.
def scenario(cluster, ledger):
    model = {}

    def add(key, amount):
        ledger.add(key, amount).result()
        model[key] = amount
        assert ledger.total().result() == sum(model.values())

    add("ann", 10)
    with cluster.chaos.explored():
        for key, amount in [("bob", 10), ("ann", 10), ("cid", 7), ("cid", 7)]:
            add(key, amount)
    assert ledger.total().result() == sum(model.values())
    for key, amount in [("dan", -3), ("eve", 0), ("fay", 7), *model.items()]:
        add(key, amount)
