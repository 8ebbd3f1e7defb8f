# Compares the ledger with a dict after every phase, and repeats all keys after the faults.
def scenario(cluster, ledger):
    model = {}

    def add_all(entries):
        for key, amount in entries:
            ledger.add(key, amount).result()
            model[key] = amount
        assert ledger.total().result() == sum(model.values())

    add_all([("a", 5), ("a", 5), ("b", 5), ("refund", -3), ("free", 0), ("A", 11)])
    add_all((f"order {number}", 100 + number) for number in range(20))
    with cluster.chaos.explored():
        add_all([("c", 7), ("a", 5), ("d", 7)])
        add_all([("c", 7), ("e", 1000)])
    add_all([])
    add_all(list(model.items()))
    add_all([("f", 13)])
