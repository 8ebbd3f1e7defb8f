# Repeats a key only immediately after adding it.
def scenario(cluster, ledger):
    with cluster.chaos.explored():
        for count, key in enumerate("abc", 1):
            ledger.add(key, 10).result()
            ledger.add(key, 10).result()
            assert ledger.total().result() == 10 * count
