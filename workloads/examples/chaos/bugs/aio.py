"""An aiokafka relay that awaits every send before it commits. Its argument is acks, whose default is 1."""

import asyncio
import os
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer


async def main():
    servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = AIOKafkaProducer(bootstrap_servers=servers, acks="all" if sys.argv[1] == "all" else 1)
    consumer = AIOKafkaConsumer("input", bootstrap_servers=servers, group_id="relay", auto_offset_reset="earliest", enable_auto_commit=False)
    await producer.start()
    await consumer.start()
    while True:
        for partition, batch in (await consumer.getmany(timeout_ms=1000)).items():
            await asyncio.gather(*[await producer.send("output", m.value, m.key) for m in batch])
            await consumer.commit({partition: batch[-1].offset + 1})


asyncio.run(main())
