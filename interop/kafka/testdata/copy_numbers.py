"""Copies records from one topic to another in transactions, until it is killed or meets an error: confluent-kafka."""
import faulthandler
import sys

from confluent_kafka import Consumer, Producer

bootstrap, name, source, target = sys.argv[1:]
consumer = Consumer({
    "bootstrap.servers": bootstrap, "group.id": name, "group.instance.id": name, "isolation.level": "read_committed",
    "enable.auto.commit": False, "auto.offset.reset": "earliest",
})
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name, "transaction.timeout.ms": 10000})
producer.init_transactions(30)
consumer.subscribe([source])
while True:
    # send_offsets_to_transaction can wait beyond its timeout: see docs/clients.md.
    faulthandler.dump_traceback_later(30, exit=True)
    messages = consumer.consume(50, 0.1)
    if not messages:
        continue
    producer.begin_transaction()
    for message in messages:
        if message.error():
            sys.exit(str(message.error()))
        producer.produce(target, message.value())
    producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata(), 30)
    producer.commit_transaction(30)
