# Repeats keys only before the faults, so it misses a ledger that forgets its keys in a crash.
def scenario(cluster, ledger):
    entries = [(f"order {number}", 10 + number // 2) for number in range(12)]
    for key, amount in entries * 2:
        ledger.add(key, amount).result()
    expected = sum(amount for _, amount in entries)
    assert ledger.total().result() == expected
    with cluster.chaos.explored():
        for key in "xyz":
            ledger.add(key, 7).result()
    assert ledger.total().result() == expected + 21
