"""A Dask actor that commits to SQLite before it replies: what one would write by hand.

It is called directly and without TLS. Nothing restarts it, and a retried increment could count twice. A transfer is
one local transaction, with an id.
"""

import logging
import tempfile
import uuid
from collections.abc import Iterator

from distributed import Client, LocalCluster
from durable_workloads import rounds
from isolation import require_loopback_only
from sqlite_counters import ADD, OnSqlite, connect

require_loopback_only()


class Ledger:
    def __init__(self, path, fsync):
        self.database = connect(path, fsync)
        self.database.execute("create table paid (id text primary key) without rowid")

    def _add(self, key, amount):
        ((total,),) = self.database.execute(ADD, {"key": key, "n": amount}).fetchall()
        return total

    def add(self, key):
        with self.database:
            return self._add(key, 1)

    def pay(self, id, amount):
        with self.database:
            if self.database.execute("insert or ignore into paid values (?)", [id]).rowcount:
                self._add("payer", -amount)
                self._add("payee", amount)


class DaskWithSqlite(OnSqlite):
    def __init__(self, client: Client, folder: str, fsync: bool) -> None:
        super().__init__(folder, fsync)
        self._ledger = client.submit(Ledger, self.path, fsync, actor=True).result()

    def add(self):
        return self._ledger.add("counter")

    def add_to(self, key):
        return self._ledger.add(str(key))

    def pay(self):
        return self._ledger.pay(uuid.uuid4().hex, 1)


def durable(fsync: bool) -> Iterator[dict[str, float]]:
    with (
        tempfile.TemporaryDirectory() as folder,
        LocalCluster(
            host="127.0.0.1",
            n_workers=3,
            threads_per_worker=1,
            dashboard_address=None,
            silence_logs=logging.CRITICAL,
        ) as cluster,
        Client(cluster, direct_to_workers=True) as client,
    ):
        yield from rounds(DaskWithSqlite(client, folder, fsync))
