# Tests repeated keys before the faults and only new keys during them, so keys lost in a crash go unnoticed.
def scenario(cluster, ledger):
    for key, amount in (("a", 5), ("b", 5), ("a", 5), ("c", 7), ("b", 5)):
        ledger.add(key, amount).result()
    assert ledger.total().result() == 17
    with cluster.chaos.explored():
        ledger.add("d", 1).result()
        ledger.add("e", 1).result()
        ledger.add("f", 100).result()
    assert ledger.total().result() == 119
