// Drives kafkajs with the commands of doc.go.
const readline = require('readline')
const { setTimeout: sleep } = require('timers/promises')
const { Kafka, CompressionTypes } = require('kafkajs')

const kafka = new Kafka({
  brokers: process.argv[2].split(','),
  retry: { retries: 20, maxRetryTime: 2000 },
  logCreator: () => entry => console.error(JSON.stringify(entry.log)),
})
const admin = kafka.admin()
const producer = kafka.producer()
const copier = kafka.producer({ transactionalId: 'copier', idempotent: true, maxInFlightRequests: 1 })
const arrived = []
const positions = new Map()
let consumer

const messagesOf = values => values.map((value, i) => ({ value, partition: i % 3 }))

const commands = {
  async produce(codec, ...values) {
    const compression = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP }[codec]
    await producer.send({ topic: 'input', compression, messages: messagesOf(values) })
  },
  async join() {
    consumer = kafka.consumer({ groupId: 'readers', maxWaitTimeInMs: 500 })
    await consumer.connect()
    await consumer.subscribe({ topic: 'input', fromBeginning: true })
    await consumer.run({ autoCommit: false, eachMessage: async record => arrived.push(record) })
  },
  async poll() {
    await sleep(100)
    return arrived.splice(0).map(({ topic, partition, message }) => {
      positions.set(partition, { topic, partition, offset: String(Number(message.offset) + 1) })
      return message.value.toString()
    })
  },
  async commit() {
    await consumer.commitOffsets([...positions.values()])
  },
  async leave() {
    await consumer.disconnect()
  },
  async transact(end, offset, ...values) {
    const transaction = await copier.transaction()
    await transaction.send({ topic: 'output', messages: messagesOf(values) })
    const topics = [{ topic: 'input', partitions: [{ partition: 0, offset }] }]
    await transaction.sendOffsets({ consumerGroupId: 'readers', topics })
    await transaction[end]()
  },
  async create(topic) {
    await admin.createTopics({ topics: [{ topic, numPartitions: 2, replicationFactor: 3 }] })
  },
  async describe() {
    const { brokers } = await admin.describeCluster()
    const { groups } = await admin.describeGroups(['readers'])
    return [brokers.length, groups[0].state]
  },
}

async function serve() {
  await Promise.all([admin, producer, copier].map(client => client.connect()))
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...words] = line.trim().split(/ +/)
    try {
      console.log(['ok', ...((await commands[command](...words)) ?? [])].join(' '))
    } catch (error) {
      console.error(error)
      console.log('failed', String(error).replace(/\n/g, ' '))
    }
  }
  process.exit()
}

serve()
