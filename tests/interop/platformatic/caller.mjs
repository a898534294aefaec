// Makes the calls of callers.py with @platformatic/kafka.
import { createInterface } from 'node:readline'
import { Admin, Consumer, Producer } from '@platformatic/kafka'

const [bootstrap, name] = process.argv.slice(2)
const options = { clientId: name, bootstrapBrokers: bootstrap.split(',') }
const writing = { idempotent: 'IDEMPOTENT' in process.env, ...('ONE_RETRY' in process.env && { retries: 1 }) }
const [producer, admin] = [new Producer({ ...options, ...writing }), new Admin(options)]
const value = Buffer.from('x')

/** A member of a group. Its stream ends at an error, so the next read joins with a new consumer. */
class Member {
  consumer = null

  constructor(groupId) {
    this.groupId = groupId
  }

  async read() {
    try {
      if (this.consumer === null) {
        this.consumer = new Consumer({ ...options, groupId: this.groupId, sessionTimeout: 10000, maxWaitTime: 500 })
        this.consumer.on('error', () => {})
        const start = { mode: 'committed', fallbackMode: 'earliest' }
        const stream = await this.consumer.consume({ topics: [name], autocommit: false, ...start })
        this.messages = stream[Symbol.asyncIterator]()
      }
      const { value: message, done } = await this.messages.next()
      if (done) {
        throw new Error('the stream has ended')
      }
      return message
    } catch (error) {
      this.consumer.close(true).catch(() => {})
      this.consumer = null
      throw error
    }
  }
}

const [member, jobMember] = [new Member(name), new Member(`${name}-job`)]
let job = null

async function transact() {
  const message = await jobMember.read()
  job ??= new Producer({ ...options, idempotent: true, transactionalId: name })
  try {
    const transaction = await job.beginTransaction()
    await transaction.send({ messages: [{ topic: 'output', partition: 0, value }] })
    await transaction.addConsumer(jobMember.consumer)
    await transaction.addOffset(message)
    await transaction.commit()
  } catch (error) {
    job.close(true).catch(() => {})
    job = null
    throw error
  }
}

const CALLS = {
  produce: () => producer.send({ acks: -1, messages: [0, 1].map(partition => ({ topic: name, partition, value })) }),
  miss: () => producer.send({ messages: [{ topic: 'missing', value }] }),
  consume: async () => (await member.read()).commit(),
  transact,
  administer: async () => [await admin.listTopics(), await admin.metadata({ topics: [], forceUpdate: true })],
}

// The client also throws outside the calls, and the calls that follow show whether it has recovered.
process.on('uncaughtException', console.error)
for await (const call of createInterface({ input: process.stdin })) {
  CALLS[call]()
    .then(() => null, String)
    .then(error => console.log(JSON.stringify({ call, error })))
}
process.exit(0)
