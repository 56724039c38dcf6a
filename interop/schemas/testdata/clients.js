// Carries out the plan of schemas_test.go with the serializers of Confluent or of KafkaJS, as the argument says.
// KafkaJS carries the records of both.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const plan = JSON.parse(readFileSync(0, "utf8"));
const topics = Object.keys(plan.schemas);

function confluent() {
  const sr = require("@confluentinc/schemaregistry");
  const { create, createFileRegistry, fromBinary } = require("@bufbuild/protobuf");
  const { FileDescriptorProtoSchema } = require("@bufbuild/protobuf/wkt");
  const client = new sr.SchemaRegistryClient({ baseURLs: [plan.registry] });
  const { VALUE } = sr.SerdeType;
  const deserializers = { avro: sr.AvroDeserializer, json: sr.JsonDeserializer, protobuf: sr.ProtobufDeserializer };
  return {
    async encode(topic, version) {
      if (topic === "protobuf") {
        const file = fromBinary(FileDescriptorProtoSchema, Buffer.from(plan.descriptors[version], "base64"));
        const order = createFileRegistry(file, () => undefined).getMessage("shop.Order");
        const serializer = new sr.ProtobufSerializer(client, VALUE, { autoRegisterSchemas: true });
        serializer.registry.add(order);
        return serializer.serialize(topic, create(order, plan.values[version]));
      }
      // These serializers would guess a schema from the value.
      const schema = { schemaType: topic.toUpperCase(), schema: plan.schemas[topic][version] };
      const useSchemaId = await client.register(`${topic}-value`, schema);
      const Serializer = topic === "avro" ? sr.AvroSerializer : sr.JsonSerializer;
      return new Serializer(client, VALUE, { useSchemaId }).serialize(topic, plan.values[version]);
    },
    async decode(topic, data) {
      const { $typeName, ...fields } = await new deserializers[topic](client, VALUE, {}).deserialize(topic, data);
      return fields;
    },
  };
}

function kafkajs() {
  const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");
  const registry = new SchemaRegistry({ host: plan.registry });
  return {
    async encode(topic, version) {
      let schema = plan.schemas[topic][version];
      if (topic === "avro") schema = JSON.stringify({ ...JSON.parse(schema), namespace: "shop" }); // the client demands one
      const { id } = await registry.register({ type: topic.toUpperCase(), schema }, { subject: `${topic}-value` });
      return registry.encode(id, plan.values[version]);
    },
    decode: async (_, data) => ({ ...(await registry.decode(data)) }),
  };
}

async function read(kafka, serde) {
  const consumer = kafka.consumer({ groupId: "readers", maxWaitTimeInMs: 100 });
  const records = [];
  await consumer.subscribe({ topics, fromBeginning: true });
  await new Promise((resolve, reject) => {
    const eachMessage = async (record) => records.push(record) === 2 * topics.length && resolve();
    consumer.run({ eachMessage }).catch(reject);
  });
  await consumer.disconnect();
  const got = Object.fromEntries(topics.map((topic) => [topic, []]));
  for (const { topic, message } of records) got[topic].push(await serde.decode(topic, message.value));
  return got;
}

async function main(newSerde) {
  const kafka = new Kafka({ brokers: plan.brokers.split(","), logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  const serde = newSerde();
  const write = async (topic, version) => producer.send({ topic, messages: [{ value: await serde.encode(topic, version) }] });
  await producer.connect();
  for (const topic of topics) await write(topic, 0);
  assert.ok((await fetch(plan.kill)).ok);
  for (const topic of topics) {
    await write(topic, 1);
    await assert.rejects(write(topic, 2), (refusal) => {
      console.log(topic, refusal.message);
      return refusal.status === 409;
    });
  }
  await producer.disconnect();
  assert.deepEqual(await read(kafka, newSerde()), Object.fromEntries(topics.map((topic) => [topic, plan.values.slice(0, 2)])));
}

main({ confluent, kafkajs }[process.argv[2]]).catch((error) => {
  console.error(error);
  process.exit(1);
});
