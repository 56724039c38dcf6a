"""Writes records with Confluent's serializers, and checks what `understudy consume` makes of them.

Arguments: brokers, topic, the program, and optionally the URL of a registry. Without one, it serves its own.
"""
import datetime
import decimal
import http.server
import json
import subprocess
import sys
import threading
import urllib.parse
import uuid

from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2

brokers, topic, program, *given = sys.argv[1:]


class Registry(http.server.BaseHTTPRequestHandler):
    """Keeps schemas as the clients send them. All subjects share one sequence of versions."""

    schemas = []

    def do_POST(self):
        sent = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        sent["subject"] = urllib.parse.unquote(self.path.split("?")[0].split("/")[2])
        if not any(sent.items() <= known.items() for known in self.schemas):
            number = len(self.schemas) + 1
            self.schemas.append({**sent, "id": number, "version": number, "guid": str(uuid.UUID(int=number))})
        self.answer(next(known for known in self.schemas if sent.items() <= known.items()))

    def do_GET(self):
        last = self.path.split("?")[0].split("/")[-1]
        self.answer(next((known for known in self.schemas if last in (str(known["id"]), known["guid"])), None))

    def answer(self, found):
        self.send_response(200 if found else 404)
        self.end_headers()
        self.wfile.write(json.dumps(found or {"error_code": 40403, "message": "not found"}).encode())

    def log_message(self, *_):
        pass


if not given:
    server = http.server.HTTPServer(("127.0.0.1", 0), Registry)
    threading.Thread(target=server.serve_forever, daemon=True).start()
url = given[0] if given else f"http://127.0.0.1:{server.server_port}"
registry = SchemaRegistryClient({"url": url})
producer = Producer({"bootstrap.servers": brokers})
wanted = []


def write(serializer, value, encoding, shown, **conf):
    """Writes a value as key and as value, with subjects of their own."""
    name, headers = f"{topic}-{len(wanted)}", []
    key, value = (serializer(conf)(value, SerializationContext(name, field, headers)) for field in (MessageField.KEY, MessageField.VALUE))
    producer.produce(topic, value, key, partition=0, headers=headers)
    wanted.append((encoding, shown))


def avro(schema, references=()):
    return lambda conf: AvroSerializer(registry, Schema(json.dumps(schema), "AVRO", list(references)), conf=conf)


def record(name, **fields):
    return {"type": "record", "name": name, "namespace": "shop", "fields": [{"name": k, "type": v} for k, v in fields.items()]}


order = avro(record(
    "Order", id="long", note=["null", "string"], gone=["null", "int"], price="double", tags={"type": "array", "items": "string"},
    stock={"type": "map", "values": "int"}, state={"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}, raw="bytes",
    at={"type": "long", "logicalType": "timestamp-millis"}, day={"type": "int", "logicalType": "date"},
    total={"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2}, token={"type": "string", "logicalType": "uuid"}))
plain = {"id": 2**53 + 1, "note": "für dich", "gone": None, "price": 1.5, "tags": ["a", "b"], "stock": {"x": -1}, "state": "PAID"}
token = "00000000-0000-0000-0000-00000000002a"
sent = {**plain, "raw": b"\x00\xff", "at": datetime.datetime.fromtimestamp(1700000000, datetime.timezone.utc),
        "day": datetime.date(1970, 1, 3), "total": decimal.Decimal("2.58"), "token": uuid.UUID(token)}
shown = {**plain, "raw": "\x00\xff", "at": 1700000000000, "day": 2, "total": 2.58, "token": token}
write(order, sent, "avro", shown)
write(avro({"type": "string"}), "text", "avro", "text")
write(avro({"type": "bytes"}), b"ab", "avro", "ab")
write(avro(record("Node", next=["null", "Node"])), {"next": {"next": None}}, "avro", {"next": {"next": None}})
address = Schema(json.dumps(record("Address", city="string")), "AVRO")
registry.register_schema("address", address)
reference = SchemaReference("shop.Address", "address", registry.lookup_schema("address", address).version)
write(avro(record("Customer", home="shop.Address"), [reference]), {"home": {"city": "Ulm"}}, "avro", {"home": {"city": "Ulm"}})

person = json.dumps({"title": "Person", "type": "object", "properties": {"name": {"type": "string"}}})
write(lambda conf: JSONSerializer(person, registry, conf=conf), {"name": "Zoë"}, "json", {"name": "Zoë"})

pool = descriptor_pool.Default()
for text in (
    """name: "shop/money.proto" package: "shop" syntax: "proto3"
    message_type { name: "Money" field { name: "cents" number: 1 type: TYPE_SINT32 label: LABEL_OPTIONAL } }""",
    """name: "shop/cart.proto" package: "shop" syntax: "proto3"
    dependency: "shop/money.proto" dependency: "google/protobuf/timestamp.proto"
    message_type { name: "Ping" field { name: "user_id" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL } }
    message_type { name: "Cart"
      field { name: "total" number: 1 type: TYPE_MESSAGE type_name: ".shop.Money" label: LABEL_OPTIONAL }
      field { name: "at" number: 2 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }
      field { name: "counts" number: 3 type: TYPE_MESSAGE type_name: ".shop.Cart.CountsEntry" label: LABEL_REPEATED }
      nested_type { name: "CountsEntry" options { map_entry: true }
        field { name: "key" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL }
        field { name: "value" number: 2 type: TYPE_INT32 label: LABEL_OPTIONAL } }
      nested_type { name: "Item" field { name: "sku" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } }
      nested_type { name: "Coupon" field { name: "code" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } } }""",
):
    pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())


def write_protobuf(name, fields, shown, **conf):
    kind = message_factory.GetMessageClass(pool.FindMessageTypeByName(name))
    write(lambda conf: ProtobufSerializer(kind, registry, conf), kind(**fields), "protobuf", shown, **conf)


write_protobuf("shop.Ping", {"user_id": 7}, {"user_id": "7"})
write_protobuf("shop.Ping", {}, {"user_id": "0"})
write_protobuf("shop.Cart", {"total": {"cents": -5}, "at": timestamp_pb2.Timestamp(seconds=60), "counts": {"a": 1}},
               {"total": {"cents": -5}, "at": "1970-01-01T00:01:00Z", "counts": {"a": 1}})
# These follow the message that the compiler makes for a map.
write_protobuf("shop.Cart.Item", {"sku": "x"}, {"sku": "x"})
write_protobuf("shop.Cart.Coupon", {"code": "y"}, {"code": "y"})

if not given:  # only Confluent's registry has GUIDs
    in_header = {"schema.id.serializer": header_schema_id_serializer}
    write(order, sent, "avro", shown, **in_header)
    write_protobuf("shop.Cart.Coupon", {"code": "z"}, {"code": "z"}, **in_header)

assert producer.flush(60) == 0
command = [program, "consume", "-c", brokers, topic, "--from", "earliest", "--to-end", "-o", "json", "--schema-registry", url]
lines = subprocess.run(command, stdout=subprocess.PIPE).stdout.splitlines()
failed = len(lines) != len(wanted)
for line, want in zip(lines, wanted):
    got = json.loads(line)
    for field in ("key", "value"):
        if (got.get(field + "Encoding"), got[field]) != want:
            failed = True
            print(f"{field}: got {got}, want {want}")
print(f"{len(lines)} of {len(wanted)} records")
sys.exit(failed)
