"""Replays the changes in the Iceberg table, and waits until they give PostgreSQL's rows."""

import sys
import time
from typing import Any

from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.exceptions import NoSuchTableError
from sqlalchemy import create_engine, text

SERVER = "postgresql+psycopg2://postgres@127.0.0.1:15832"
TIMEOUT_SECONDS = 300

Row = dict[str, Any]


def read_changes(catalog: SqlCatalog) -> list[Row]:
    try:
        table = catalog.load_table("shop.order_changes")
    except NoSuchTableError:  # the sink is still creating it
        return []
    changes: list[Row] = table.scan().to_arrow().to_pylist()
    return changes


def replay(changes: list[Row]) -> dict[int, Row]:
    """Returns the rows by id. The changes of one id share a partition, so their offsets order them."""
    rows: dict[int, Row] = {}
    for change in sorted(changes, key=lambda change: change["_cdc"]["offset"]):
        if change["_cdc"]["op"] == "D":
            rows.pop(change["id"], None)
        else:
            rows[change["id"]] = {name: value for name, value in change.items() if name != "_cdc"}
    return rows


def main() -> None:
    with create_engine(f"{SERVER}/shop").connect() as database:
        expected = {row["id"]: dict(row) for row in database.execute(text("TABLE orders")).mappings()}
    catalog = SqlCatalog("iceberg", uri=f"{SERVER}/iceberg")
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while (rows := replay(changes := read_changes(catalog))) != expected:
        if time.monotonic() > deadline:
            ids = [id for id in rows | expected if rows.get(id) != expected.get(id)]
            sys.exit(f"{len(ids)} rows differ: Iceberg gives {rows.get(ids[0])}, and PostgreSQL has {expected.get(ids[0])}")
        time.sleep(3)
    print(f"{len(changes)} changes give the database's {len(rows)} rows")


if __name__ == "__main__":
    main()
