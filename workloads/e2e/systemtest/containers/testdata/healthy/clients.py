"""Runs a client for each argument. healthy_clients_test.go describes the arguments and the output."""

import itertools
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, ShareConsumer, TopicPartition


def report(line):
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def produce(name, topic, work, config):
    producer = Producer(config)
    for i in itertools.count():
        errors = []
        producer.produce(topic, key=f"{name}-{i}", on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        if errors != [None]:
            raise KafkaException(errors)
        report(f"{name} 0 {i}")
        time.sleep(work)


def consume(name, role, topic, work, config):
    consumer = ShareConsumer(config) if role == "share" else Consumer(config)
    if role == "assign":
        consumer.assign([TopicPartition(topic, p) for p in consumer.list_topics(topic).topics[topic].partitions])
    else:
        consumer.subscribe([topic])
    while True:
        messages = consumer.poll(1) if role == "share" else consumer.consume(500, 1)
        for message in messages:
            if message.error():
                raise KafkaException(message.error())
            report(f"{name} {message.partition()} {message.offset()}")
        if messages:
            time.sleep(work)


def run(name, role, topic, work_millis, *settings):
    work, config = int(work_millis) / 1000, dict(setting.split("=", 1) for setting in settings)
    try:
        if role == "produce":
            produce(name, topic, work, config)
        else:
            consume(name, role, topic, work, config)
    except Exception as error:
        report(f"{name} failed: {error!r}")


for argument in sys.argv[1:]:
    threading.Thread(target=run, args=argument.split("\n")).start()
