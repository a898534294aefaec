// Makes the calls of callers.py with kafkajs.
'use strict'

const readline = require('readline')
const { setTimeout: sleep } = require('timers/promises')
const { Kafka, logLevel } = require('kafkajs')

const [bootstrap, name] = process.argv.slice(2)
// The default of one second for a connection is too short for a busy machine.
const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING, connectionTimeout: 10000 })
const writing = { idempotent: 'IDEMPOTENT' in process.env, ...('ONE_RETRY' in process.env && { retry: { retries: 1 } }) }
const [producer, consumer, admin] = [kafka.producer(writing), kafka.consumer({ groupId: name }), kafka.admin()]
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

function send(value, partitions) {
  return producer.send({ topic: name, messages: partitions.map(partition => ({ partition, value })) })
}

/** The third send falls into the backoff of the second, if that has one. */
async function overlap() {
  await send('alone', [0])
  await Promise.all([send('both', [0, 1]), sleep(100).then(() => send('beside', [0]))])
}

const CALLS = {
  produce: () => send('x', [0, 1]),
  overlap,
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
