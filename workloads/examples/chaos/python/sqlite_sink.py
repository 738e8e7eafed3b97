"""Stores each record in SQLite exactly once: the primary key discards a record that is delivered again.

With --buggy it commits the offsets before the rows, so a crash loses records.
With --careless it logs a failed insert and commits anyway, so a failing database loses records.
"""

import json
import os
import sqlite3
import sys

from confluent_kafka import Consumer, KafkaException


def commit_offsets(consumer: Consumer) -> None:
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        print("commit failed, so the batch may come again:", error, file=sys.stderr)


def main(buggy: bool, careless: bool) -> None:
    database = sqlite3.connect(os.environ["CHAOS_DIR"] + "/shop.db", timeout=30)
    database.execute("create table if not exists orders (id integer primary key)")
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "sink",
            "group.protocol": "consumer",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe(["input"])
    while True:
        batch = [m for m in consumer.consume(100, timeout=0.2) if m.error() is None]
        if not batch:
            continue
        orders = [json.loads(message.value() or b"") for message in batch]
        if buggy:
            commit_offsets(consumer)
        try:
            with database:
                database.executemany("insert or ignore into orders values (:id)", orders)
        except sqlite3.Error as error:
            if not careless:
                raise
            print("insert failed:", error, file=sys.stderr)
        if not buggy:
            commit_offsets(consumer)


if __name__ == "__main__":
    main(buggy="--buggy" in sys.argv, careless="--careless" in sys.argv)
