"""DBOS as a peer: a library inside the client, on SQLite. Each operation is a workflow of one transaction."""

# ruff: noqa: E402 - the peer is imported only once it is known to be isolated

import tempfile
from collections.abc import Iterator

from durable_workloads import rounds
from isolation import require_loopback_only
from sqlite_counters import ADD, OnSqlite, connect

require_loopback_only()

import sqlalchemy as sa
from dbos import DBOS, SQLAlchemyDatasource


class Dbos(OnSqlite):
    def __init__(self, folder: str, fsync: bool) -> None:
        super().__init__(folder, fsync)
        system = f"{folder}/system.sqlite"
        DBOS(
            config={
                "name": "benchmark",
                "system_database_url": f"sqlite:///{system}",
                "db_engine_kwargs": {"creator": lambda: connect(system, fsync)},
                "log_level": "ERROR",
                "enable_otlp": False,
                "max_executor_threads": 2,  # more only compete for SQLite's lock
            }
        )
        source = SQLAlchemyDatasource.create(
            f"sqlite:///{self.path}", {"creator": lambda: connect(self.path, fsync)}
        )
        statement = sa.text(ADD)

        @source.transaction()
        def change(amounts):
            session = source.sql_session()
            for key, amount in amounts:
                total = session.execute(statement, {"key": key, "n": amount}).scalar_one()
            return total

        @DBOS.workflow()
        def workflow(amounts):
            return change(amounts)

        self._workflow = workflow
        self._is_direct = True

    def _start(self, *amounts):
        return self._workflow(amounts) if self._is_direct else DBOS.start_workflow(self._workflow, amounts)

    def add(self):
        return self._start(("counter", 1))

    def add_to(self, key):
        return self._start((str(key), 1))

    def pay(self):
        return self._start(("payer", -1), ("payee", 1))

    def drive(self, start, width, more):
        self._is_direct = width == 1  # that needs no other thread
        return super().drive(start, width, more)

    def wait(self, operation):
        return operation if self._is_direct else operation.get_result()


def durable(fsync: bool) -> Iterator[dict[str, float]]:
    with tempfile.TemporaryDirectory() as folder:
        product = Dbos(folder, fsync)
        DBOS.launch()
        try:
            yield from rounds(product)
        finally:
            DBOS.destroy()
