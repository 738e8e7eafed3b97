"""Prints partition 0 of a topic: read.py ADDRESS TOPIC FROM LAST FETCH_BYTES."""
import sys

from kafka import KafkaConsumer, TopicPartition

address, topic = sys.argv[1:3]
start, last, fetch_bytes = map(int, sys.argv[3:])

consumer = KafkaConsumer(bootstrap_servers=address, max_partition_fetch_bytes=fetch_bytes)
partition = TopicPartition(topic, 0)
consumer.assign([partition])
consumer.seek(partition, start)
for r in consumer:
    print(r.offset, r.timestamp, r.key.decode(), "NULL" if r.value is None else r.value.decode(), flush=True)
    if r.offset >= last:
        break
consumer.close()
