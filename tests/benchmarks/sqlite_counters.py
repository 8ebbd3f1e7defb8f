"""The counters of the peers that store them in SQLite, which runs in WAL mode."""

import sqlite3
from contextlib import closing

from durable_workloads import KEYS, Product, Totals

ADD = "insert into counters values (:key, :n) on conflict (key) do update set n = n + :n returning n"


def connect(path: str, fsync: bool) -> sqlite3.Connection:
    """Open a database; see https://sqlite.org/pragma.html#pragma_synchronous."""
    database = sqlite3.connect(path, timeout=30, check_same_thread=False)
    database.execute("pragma journal_mode = wal")
    database.execute(f"pragma synchronous = {'full' if fsync else 'normal'}")
    return database


class OnSqlite(Product):
    """A product whose counters are the rows of a table."""

    def __init__(self, folder: str, fsync: bool) -> None:
        self.path = f"{folder}/counters.sqlite"
        with closing(connect(self.path, fsync)) as database:
            database.execute("create table counters (key text primary key, n integer) without rowid")

    def _read(self, query: str) -> list[tuple]:
        with closing(sqlite3.connect(self.path)) as database:  # a new connection sees only what is committed
            return database.execute(query).fetchall()

    def deposits(self):
        ((balance,),) = self._read("select n from counters where key = 'payee'")
        return balance

    def totals(self):
        rows = dict(self._read("select key, n from counters"))
        return Totals(rows["counter"], [rows[str(key)] for key in range(KEYS)], rows["payer"], rows["payee"])
