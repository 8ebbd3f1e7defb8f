# No two keys have the same amount.
def scenario(cluster, ledger):
    entries = [(f"key{i}", 1 + i) for i in range(12)]
    for entry in entries[:9]:
        ledger.add(*entry).result()
    with cluster.chaos.explored():
        for entry in entries[9:]:
            ledger.add(*entry).result()
    assert ledger.total().result() == 78
    for entry in entries:
        ledger.add(*entry).result()
    assert ledger.total().result() == 78
