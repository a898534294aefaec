// kafkajs with Confluent's serializers: schemas.js BOOTSTRAP REGISTRY. See test_schema_clients.py for its input and output.
'use strict'

const readline = require('readline')
const { createFileRegistry, fromBinary, fromJson } = require('@bufbuild/protobuf')
const { FileDescriptorProtoSchema } = require('@bufbuild/protobuf/wkt')
const serdes = require('@confluentinc/schemaregistry')
const { Kafka, logLevel } = require('kafkajs')

const { VALUE } = serdes.SerdeType
const kafka = new Kafka({ brokers: process.argv[2].split(','), logLevel: logLevel.NOTHING, retry: { retries: 10 } })
const newRegistry = () => new serdes.SchemaRegistryClient({ baseURLs: [process.argv[3]] })
const registry = newRegistry()
const DESERIALIZERS = {
  AVRO: serdes.AvroDeserializer,
  JSON: serdes.JsonDeserializer,
  PROTOBUF: serdes.ProtobufDeserializer,
}

async function encode({ topic, format, schema, descriptor, value }) {
  if (format === 'PROTOBUF') {
    const file = fromBinary(FileDescriptorProtoSchema, Buffer.from(descriptor, 'base64'))
    const type = createFileRegistry(file, () => undefined).getMessage('shop.Order')
    const serializer = new serdes.ProtobufSerializer(registry, VALUE, { autoRegisterSchemas: true })
    serializer.registry.add(type)
    return serializer.serialize(topic, fromJson(type, value))
  }
  const useSchemaId = await registry.register(`${topic}-value`, { schemaType: format, schema })
  const Serializer = format === 'AVRO' ? serdes.AvroSerializer : serdes.JsonSerializer
  return new Serializer(registry, VALUE, { useSchemaId }).serialize(topic, value)
}

async function read({ topic, format, count }) {
  const consumer = kafka.consumer({ groupId: `node-${topic}`, maxWaitTimeInMs: 100 })
  const messages = []
  await consumer.subscribe({ topic, fromBeginning: true })
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => messages.push(message.value) === count && resolve()
    consumer.run({ eachMessage }).catch(reject)
  })
  await consumer.disconnect()
  const deserializer = new DESERIALIZERS[format](newRegistry(), VALUE, {})
  const values = await Promise.all(messages.map(message => deserializer.deserialize(topic, message)))
  return values.map(({ $typeName, ...value }) => value)
}

async function main() {
  const producer = kafka.producer({ idempotent: true })
  await producer.connect()
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const job = JSON.parse(line)
    if (!job.count) {
      await producer.send({ topic: job.topic, messages: [{ value: await encode(job) }] })
    }
    console.log(JSON.stringify(job.count ? await read(job) : []))
  }
  await producer.disconnect()
}

main().catch(error => {
  console.error(error)
  process.exit(1)
})
