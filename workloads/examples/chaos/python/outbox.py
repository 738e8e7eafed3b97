"""Inserts events into an outbox table in SQLite, and publishes the table's rows at least once.

With --buggy it deletes a row without checking the result of its send, so a rejected Produce loses events.
"""

import os
import signal
import sqlite3
import sys
import threading
import time
import uuid

from confluent_kafka import KafkaError, Message, Producer

DIRECTORY = os.environ["CHAOS_DIR"]


def place_order(database: sqlite3.Connection) -> None:
    event = f"order {uuid.uuid4()}"
    with database:  # A real transaction would also insert the order itself.
        database.execute("insert into outbox values (?)", (event,))
    # From now on the event must reach the topic, whichever process sends it.
    with open(f"{DIRECTORY}/acknowledged", "ab", buffering=0) as report:
        report.write(f"{event}\n".encode())


def publish(database: sqlite3.Connection, producer: Producer, buggy: bool) -> bool:
    """Sends the oldest rows, and deletes those that were written. Returns whether there were any."""
    sent: list[tuple[str]] = []

    def note_result(error: KafkaError | None, message: Message) -> None:
        if error is None or buggy:
            sent.append(((message.value() or b"").decode(),))

    rows = database.execute("select event from outbox order by rowid limit 1000").fetchall()
    for (event,) in rows:
        producer.produce("events", event, on_delivery=note_result)
    producer.flush()
    with database:
        database.executemany("delete from outbox where event = ?", sent)
    return bool(rows)


def main(buggy: bool) -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    database = sqlite3.connect(f"{DIRECTORY}/shop.db", timeout=30)
    database.execute("create table if not exists outbox (event text primary key)")
    producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "enable.idempotence": True})
    while not stopping.is_set():
        place_order(database)
        publish(database, producer, buggy)
        time.sleep(0.1)
    while publish(database, producer, buggy):  # The topic is compared once all instances have stopped.
        pass


if __name__ == "__main__":
    main(buggy="--buggy" in sys.argv)
