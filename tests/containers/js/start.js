// Starts the image with Testcontainers, prints its address, and stops it at the end of standard input.
const { KafkaContainer } = require("@testcontainers/kafka");

new KafkaContainer(process.argv[2]).start().then((container) => {
  console.log(`${container.getHost()}:${container.getMappedPort(9093)}`);
  process.stdin.on("end", () => container.stop()).resume();
});
