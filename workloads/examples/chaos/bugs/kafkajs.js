// A KafkaJS relay with default settings, which exits when its consumer gives up.
const { Kafka, logLevel } = require("kafkajs");

const kafka = new Kafka({ brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(","), logLevel: logLevel.ERROR });
const producer = kafka.producer();
const consumer = kafka.consumer({ groupId: "relay" });
consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart === false && process.exit(1));

(async () => {
  await producer.connect();
  await consumer.connect();
  await consumer.subscribe({ topic: "input", fromBeginning: true });
  await consumer.run({
    eachBatch: ({ batch }) => producer.send({ topic: "output", messages: batch.messages.map(({ key, value }) => ({ key, value })) }),
  });
})();
