// kafkajs as a member of a consumer group; see members.py for what it prints.
'use strict'

const { Kafka, logLevel } = require('kafkajs')

function tell(event) {
  process.stdout.write(JSON.stringify(event) + '\n')
}

async function main([bootstrap, topic, groupId]) {
  const kafka = new Kafka({
    brokers: bootstrap.split(','),
    logLevel: logLevel.NOTHING,
    retry: { initialRetryTime: 100, maxRetryTime: 1000, retries: 50 },
  })
  let consumer
  const join = async () => {
    consumer = kafka.consumer({ groupId, sessionTimeout: 6000, heartbeatInterval: 500, maxWaitTimeInMs: 100 })
    const { GROUP_JOIN, REBALANCING, COMMIT_OFFSETS, CRASH } = consumer.events
    consumer.on(GROUP_JOIN, ({ payload }) => {
      tell({ event: 'assigned', partitions: [...(payload.memberAssignment[topic] ?? [])].sort((a, b) => a - b) })
    })
    consumer.on(REBALANCING, () => tell({ event: 'assigned', partitions: [] }))
    // Report commits here, not after commitOffsets, which returns without committing while the consumer stops.
    consumer.on(COMMIT_OFFSETS, ({ payload }) => {
      for (const { partitions } of payload.topics) {
        for (const { partition, offset } of partitions) {
          tell({ event: 'committed', partition, offset: Number(offset) })
        }
      }
    })
    // A commit that is rejected because the member expired crashes the consumer, so create a new one.
    consumer.on(CRASH, ({ payload }) => payload.restart || joinAgain())
    await consumer.connect()
    await consumer.subscribe({ topics: [topic], fromBeginning: true })
    await consumer.run({
      autoCommit: false,
      eachMessage: async ({ partition, message }) => {
        tell({ event: 'record', partition, offset: Number(message.offset), value: Number(message.value.toString()) })
        const next = Number(message.offset) + 1
        try {
          await consumer.commitOffsets([{ topic, partition, offset: String(next) }])
        } catch (error) {
          tell({ event: 'refused', error: error.message })
          throw error
        }
      },
    })
  }
  const joinAgain = () => join().catch(() => setTimeout(joinAgain, 100))
  await join()
  process.stdin.resume()
  await new Promise(resolve => process.stdin.once('end', resolve))
  await consumer.disconnect()
  process.exit(0)
}

main(process.argv.slice(2)).catch(error => {
  console.error(error)
  process.exit(1)
})
