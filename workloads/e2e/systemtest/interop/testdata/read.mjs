// Prints partition 0 of a topic with kafkajs: read.mjs ADDRESS TOPIC FROM LAST FETCH_BYTES.
import { randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'
import process from 'node:process'

const { Kafka, logLevel } = createRequire(process.env.MODULES + '/')('kafkajs')
const [address, topic, from, last, fetchBytes] = process.argv.slice(2)

const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING })
const groupId = randomUUID()
const consumer = kafka.consumer({ groupId, maxBytesPerPartition: Number(fetchBytes), maxWaitTimeInMs: 100 })
await consumer.connect()
await consumer.subscribe({ topics: [topic] })
await new Promise((resolve, reject) => {
  consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error))
  consumer.on(consumer.events.GROUP_JOIN, () => consumer.seek({ topic, partition: 0, offset: from }))
  consumer.run({
    eachMessage: async ({ message: { offset, timestamp, key, value } }) => {
      console.log(`${offset} ${timestamp} ${key} ${value ?? 'NULL'}`)
      if (Number(offset) >= Number(last)) resolve()
    },
  }).catch(reject)
})
await consumer.disconnect()
