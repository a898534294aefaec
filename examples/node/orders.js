// Writes an order, and reads the topic as a member of a group until that order arrives.
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const ORDER = "tea from Node.js";

async function main() {
  const servers = process.env.KAFKA_BOOTSTRAP_SERVERS ?? "127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094";
  const kafka = new Kafka({ brokers: servers.split(","), logLevel: logLevel.ERROR });

  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: ORDER }] });
  await producer.disconnect();

  const consumer = kafka.consumer({ groupId: "node", maxWaitTimeInMs: 500 });
  await consumer.connect();
  await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
  await new Promise((arrived, failed) => {
    const eachMessage = async ({ message }) => {
      console.log(String(message.value));
      if (String(message.value) === ORDER) arrived();
    };
    consumer.run({ eachMessage }).catch(failed);
  });
  await consumer.disconnect();
}

main();
