// Prints the values of a topic with kafkajs, and fails unless later fetches wait: idle.mjs ADDRESS TOPIC.
import { randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'
import process from 'node:process'

const { Kafka, logLevel } = createRequire(process.env.MODULES + '/')('kafkajs')
const [address, topic] = process.argv.slice(2)
const fetches = 8
const maxWaitTimeInMs = 250

const consumer = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).consumer({ groupId: randomUUID(), maxWaitTimeInMs })
await consumer.connect()
await consumer.subscribe({ topics: [topic], fromBeginning: true })
let lastMessage
let count = 0
await new Promise((resolve, reject) => {
  consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error))
  consumer.on(consumer.events.FETCH, () => lastMessage && ++count >= fetches && resolve())
  consumer.run({
    eachMessage: async ({ message }) => {
      console.log(`${message.value}`)
      lastMessage = performance.now()
      count = 0
    },
  }).catch(reject)
})
const elapsed = performance.now() - lastMessage
await consumer.disconnect()
if (elapsed < fetches * maxWaitTimeInMs / 2) throw new Error(`${fetches} fetches without records took only ${elapsed} ms`)
