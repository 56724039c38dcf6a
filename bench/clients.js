// Prints the partition of each record that kafkajs has delivered or read. The last argument has its settings.
const { Kafka, logLevel } = require('kafkajs')

const [role, bootstrap, topic, partitions, settings] = process.argv.slice(2)
const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING, ...JSON.parse(settings) })

async function produce(producer, partition) {
  for (;;) {
    await producer.send({ topic, messages: [{ value: 'x', partition }] }).then(() => console.log(`${partition}`), console.error)
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}

async function main() {
  if (role === 'producer') {
    const producer = kafka.producer(JSON.parse(settings))
    await producer.connect()
    return Promise.all(Array.from({ length: Number(partitions) }, (_, partition) => produce(producer, partition)))
  }
  const consumer = kafka.consumer({ groupId: 'kafkajs', ...JSON.parse(settings) })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic] })
  await consumer.run({ eachBatch: async ({ batch }) => console.log(`${batch.partition}`) })
}

main()
