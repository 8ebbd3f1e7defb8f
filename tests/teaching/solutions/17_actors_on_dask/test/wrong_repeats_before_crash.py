# Repeats keys only before any fault.
def scenario(cluster, ledger):
    for key in "abcabc":
        ledger.add(key, 10).result()
    with cluster.chaos.explored():
        ledger.add("d", 10).result()
        ledger.add("e", 10).result()
    assert ledger.total().result() == 50
