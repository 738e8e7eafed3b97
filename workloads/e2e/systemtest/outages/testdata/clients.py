"""The librdkafka program of clientCommands in clients_test.go."""

import os
import sys
import threading
import time
import uuid
from concurrent import futures

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient

PARTITIONS = 3
PACE_SECONDS = 1
ADMIN_TIMEOUT_SECONDS = 5
VALUE = os.urandom(2000)

bootstrap, consumer_group, relay_group, transactional_id, *settings = sys.argv[1:]
common = {"bootstrap.servers": bootstrap} | dict(setting.split("=", 1) for setting in settings)


def print_step(step, partition, key):
    os.write(1, f"{step} {partition} {key.decode()}\n".encode())


def print_steps(step, messages):
    for message in messages:
        print_step(step, message.partition(), message.key())


def log(*words):
    print(time.strftime("%T"), *words, file=sys.stderr)


class Member:
    """A group member that reads the input in batches, none of which spans a rebalance."""

    def __init__(self, config):
        self.batch = []
        self.consumer = Consumer(common | {"auto.offset.reset": "earliest"} | config)
        self.consumer.subscribe(["input"], on_revoke=lambda *_: self.batch.clear())

    def poll(self, on_message=lambda _: None):
        self.batch = []
        while not self.batch:
            time.sleep(PACE_SECONDS)
            while (message := self.consumer.poll(0)) is not None:
                if message.error():
                    log("poll:", message.error())
                else:
                    on_message(message)
                    self.batch.append(message)
        return self.batch

    def next_offsets(self):
        offsets = {message.partition(): message.offset() + 1 for message in self.batch}
        return [TopicPartition("input", partition, offset) for partition, offset in offsets.items()]

    def rewind(self):
        if assignment := self.consumer.assignment():
            for position in self.consumer.committed(assignment):
                if position.error:
                    raise KafkaException(position.error)
                if position.offset < 0:
                    position.offset = OFFSET_BEGINNING
                self.consumer.seek(position)


def produce():
    def on_delivery(error, message):
        if error:
            log("producer:", error)
        print_steps("failed" if error else "acked", [message])

    producer = Producer(common)
    while True:
        for partition in range(PARTITIONS):
            key = uuid.uuid4().hex.encode()
            print_step("sent", partition, key)
            producer.produce("librdkafka", VALUE, key, partition, on_delivery=on_delivery)
        deadline = time.monotonic() + PACE_SECONDS
        while (remaining := deadline - time.monotonic()) > 0.001:
            producer.poll(remaining)


def consume():
    member = Member({"group.id": consumer_group})
    while True:
        batch = member.poll(lambda message: print_steps("consumed", [message]))
        try:
            member.consumer.commit(offsets=member.next_offsets(), asynchronous=False)
            print_steps("committed", batch)
        except KafkaException as error:
            log("consumer:", error)


def inspect():
    timeout = {"request_timeout": ADMIN_TIMEOUT_SECONDS}
    while True:
        admin = AdminClient(common)
        try:
            admin.describe_cluster(**timeout).result()
            topic = admin.describe_topics(TopicCollection(["input"]), **timeout)["input"].result()
            if errors := admin.list_consumer_groups(**timeout).result().errors:
                raise KafkaException(errors[0])
            admin.describe_consumer_groups([consumer_group], **timeout)[consumer_group].result()
            for partition in topic.partitions:
                print_step("inspected", partition.id, consumer_group.encode())
        except KafkaException as error:
            log("admin:", error)
        time.sleep(2 * PACE_SECONDS)


def send_offsets(producer, member):
    """Gives up after the transaction's timeout.

    If the group's cached coordinator has left the metadata, librdkafka's call never returns, even if it has a timeout.
    """
    group = member.consumer.consumer_group_metadata()
    call = futures.ThreadPoolExecutor(1).submit(producer.send_offsets_to_transaction, member.next_offsets(), group)
    try:
        call.result(int(common.get("transaction.timeout.ms", 60_000)) / 1000)
    except futures.TimeoutError:
        print_steps("abandoned", member.batch)
        raise KafkaException("send_offsets_to_transaction does not return") from None


def relay():
    """After any error, a new producer ends the open transaction, and the consumer returns to its committed offsets."""
    member = Member({"group.id": relay_group, "enable.auto.commit": False})
    while True:
        producer = Producer(common | {"transactional.id": transactional_id})
        try:
            producer.init_transactions()
            member.rewind()
            while True:
                batch = member.poll()
                producer.begin_transaction()
                for message in batch:
                    producer.produce("librdkafka-copy", message.value(), message.key(), message.partition())
                send_offsets(producer, member)
                producer.commit_transaction()
                print_steps("relayed", batch)
        except KafkaException as error:
            log("relay:", error)
            time.sleep(PACE_SECONDS)


def exit_on_exception(failure):
    threading.__excepthook__(failure)
    os._exit(1)


threading.excepthook = exit_on_exception
for part in produce, consume, inspect:
    threading.Thread(target=part, daemon=True).start()
relay()
