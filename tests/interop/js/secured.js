// kafkajs writes a record and reads it in a group, with only the variables of `blumfeld run --secure`.
'use strict'

const fs = require('fs')
const { Kafka, logLevel } = require('kafkajs')

const { env } = process
const [topic] = process.argv.slice(2)
const ssl = { ca: fs.readFileSync(env.KAFKA_SSL_CA_LOCATION) }
let sasl
if (env.KAFKA_SECURITY_PROTOCOL === 'SSL') {
  ssl.cert = fs.readFileSync(env.KAFKA_SSL_CERTIFICATE_LOCATION)
  ssl.key = fs.readFileSync(env.KAFKA_SSL_KEY_LOCATION)
} else {
  sasl = { mechanism: env.KAFKA_SASL_MECHANISM, username: env.KAFKA_SASL_USERNAME, password: env.KAFKA_SASL_PASSWORD }
}
const brokers = env.KAFKA_BOOTSTRAP_SERVERS.split(',')
const kafka = new Kafka({ brokers, ssl, sasl, connectionTimeout: 30000, logLevel: logLevel.NOTHING })

async function main() {
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages: [{ value: 'tea' }] })
  await producer.disconnect()

  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const value = await new Promise(resolve => consumer.run({ eachMessage: async ({ message }) => resolve(message.value) }))
  console.log(`${topic} has ${value}`)
  await consumer.disconnect()
}

main().catch(error => {
  console.error(error)
  process.exit(1)
})
