"""A FastStream relay that acknowledges after it has published. Version 0.6.2 commits automatically all the same."""

import asyncio
import os

from faststream import AckPolicy, FastStream
from faststream.confluent import KafkaBroker
from faststream.confluent.annotations import KafkaMessage

broker = KafkaBroker(os.environ["KAFKA_BOOTSTRAP_SERVERS"], acks="all", logger=None)


@broker.subscriber("input", group_id="relay", auto_offset_reset="earliest", ack_policy=AckPolicy.MANUAL)
async def relay(message: KafkaMessage):
    try:
        await broker.publish(message.body, "output", key=message.raw_message.key())
    except BaseException:
        os._exit(1)  # FastStream would go on to the next record, or close the consumer
    await message.ack()


asyncio.run(FastStream(broker, logger=None).run())
