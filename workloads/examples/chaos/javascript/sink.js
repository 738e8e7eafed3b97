// Stores each record at least once, in a file that stands for a database.
// With --buggy it commits before it stores, so a crash loses records.
import { appendFile } from "node:fs/promises";
import process from "node:process";
import kafkajs from "kafkajs";

const buggy = process.argv.includes("--buggy");
const brokers = (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(",");
const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING });
const consumer = kafka.consumer({ groupId: "sink", heartbeatInterval: 500, maxWaitTimeInMs: 500 });
consumer.on(consumer.events.CRASH, ({ payload }) => {
  process.stderr.write(`${payload.error.message}\n`);
  process.exit(1);
});

await consumer.connect();
await consumer.subscribe({ topic: "input", fromBeginning: true });
await consumer.run({
  autoCommit: false,
  eachBatch: async ({ batch }) => {
    const rows = batch.messages.map(({ value }) => `\n${value}`).join("");
    const store = () => appendFile(`${process.env.CHAOS_DIR}/rows`, rows);
    const offset = String(BigInt(batch.lastOffset()) + 1n);
    const commit = () => consumer.commitOffsets([{ topic: batch.topic, partition: batch.partition, offset }]);
    if (buggy) {
      await commit();
      await store();
    } else {
      await store();
      await commit();
    }
  },
});
