"""Carries out the plan of schemas_test.go with Confluent's client and serializers."""

import base64
import json
import sys
import urllib.request
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pool, json_format, message_factory

plan = json.load(sys.stdin)
registry = SchemaRegistryClient({"url": plan["registry"]})
producer = Producer({"bootstrap.servers": plan["brokers"], "enable.idempotence": True})


def message_class(version: int) -> Any:
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(base64.b64decode(plan["descriptors"][version]))
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def write(topic: str, version: int) -> None:
    """The second version names its schema by the GUID, in a header."""
    schema, value = plan["schemas"][topic][version], plan["values"][version]
    conf = {"schema.id.serializer": header_schema_id_serializer} if version == 1 else {}
    if topic == "avro":
        serializer = AvroSerializer(registry, schema, conf=conf)
    elif topic == "json":
        serializer = JSONSerializer(schema, registry, conf=conf)
    else:
        kind = message_class(version)
        serializer, value = ProtobufSerializer(kind, registry, conf), kind(**value)
    headers: list[tuple[str, bytes]] = []
    data = serializer(value, SerializationContext(topic, MessageField.VALUE, headers))
    producer.produce(topic, data, headers=headers)
    assert producer.flush(60) == 0


def read() -> dict[str, list[Any]]:
    fresh = SchemaRegistryClient({"url": plan["registry"]})
    deserializers = {
        "avro": AvroDeserializer(fresh),
        "json": JSONDeserializer(None, schema_registry_client=fresh),
        "protobuf": ProtobufDeserializer(message_class(1), {}, fresh),
    }
    consumer = Consumer({"bootstrap.servers": plan["brokers"], "group.id": "readers", "auto.offset.reset": "earliest"})
    consumer.subscribe(list(deserializers))
    got: dict[str, list[Any]] = {topic: [] for topic in deserializers}
    for record in consumer.consume(2 * len(deserializers), 60):
        assert not record.error(), record.error()
        context = SerializationContext(record.topic(), MessageField.VALUE, record.headers())
        value = deserializers[record.topic()](record.value(), context)
        got[record.topic()].append(json_format.MessageToDict(value) if record.topic() == "protobuf" else value)
    consumer.close()
    return got


for name in plan["schemas"]:
    write(name, 0)
urllib.request.urlopen(plan["kill"]).close()
for name in plan["schemas"]:
    write(name, 1)
    try:
        write(name, 2)
    except SchemaRegistryError as refusal:
        assert refusal.http_status_code == 409, refusal
        print(name, refusal)
    else:
        sys.exit(f"{name}: the incompatible schema was accepted")
records = read()
assert records == {name: plan["values"][:2] for name in plan["schemas"]}, records
