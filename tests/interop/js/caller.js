// Makes the calls of callers.py with kafkajs.
'use strict'

const readline = require('readline')
const { Kafka, logLevel } = require('kafkajs')

const [bootstrap, name] = process.argv.slice(2)
// The default of one second for a connection is too short for a busy machine.
const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING, connectionTimeout: 10000 })
const [producer, consumer, admin] = [kafka.producer(), kafka.consumer({ groupId: name }), kafka.admin()]
let job = null
let waiting = null
let crash = null

async function transact() {
  if (job === null) {
    job = kafka.producer({ transactionalId: name, idempotent: true, maxInFlightRequests: 1, retry: { retries: 8 } })
  }
  try {
    await job.connect()
    const transaction = await job.transaction()
    await transaction.send({ topic: 'output', messages: [{ partition: 0, value: 'x' }] })
    const topics = [{ topic: name, partitions: [{ partition: 0, offset: '1' }] }]
    await transaction.sendOffsets({ consumerGroupId: `${name}-job`, topics })
    await transaction.commit()
  } catch (error) {
    job.disconnect().catch(() => {})
    job = null
    throw error
  }
}

/** The consumer runs by itself, so this waits for its next commit. */
async function consume() {
  await new Promise(resolve => {
    waiting = resolve
  })
  const error = crash
  crash = null
  if (error !== null) {
    throw error
  }
}

const CALLS = {
  produce: () => producer.send({ topic: name, messages: [0, 1].map(partition => ({ partition, value: 'x' })) }),
  miss: () => producer.send({ topic: 'missing', messages: [{ value: 'x' }] }),
  consume,
  transact,
  administer: async () => [await admin.listTopics(), await admin.describeCluster()],
}

async function main() {
  await Promise.all([producer.connect(), consumer.connect(), admin.connect()])
  consumer.on(consumer.events.COMMIT_OFFSETS, () => waiting?.())
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    crash = payload.error
    waiting?.()
  })
  await consumer.subscribe({ topic: name, fromBeginning: true })
  await consumer.run({ eachMessage: async () => {} })
  for await (const call of readline.createInterface({ input: process.stdin })) {
    CALLS[call]()
      .then(() => null, String)
      .then(error => console.log(JSON.stringify({ call, error })))
  }
  process.exit(0)
}

main()
