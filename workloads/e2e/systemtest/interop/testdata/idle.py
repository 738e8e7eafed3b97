"""Prints the values of partition 0, and then polls from the offset after them: idle.py ADDRESS TOPIC."""
import sys

from kafka import KafkaConsumer, TopicPartition

address, topic = sys.argv[1:]

consumer = KafkaConsumer(bootstrap_servers=address, fetch_max_wait_ms=100)
partition = TopicPartition(topic, 0)
consumer.assign([partition])
consumer.seek(partition, 0)
records = [next(consumer)]
consumer.seek(partition, records[0].offset + 1)
for _ in range(5):
    records += consumer.poll(timeout_ms=500).get(partition, [])
for r in records:
    print(r.value.decode())
consumer.close()
