"""Prints the partition of each record that librdkafka has delivered or read. The last argument has its settings."""
import json
import sys
import time

from confluent_kafka import Consumer, Producer

role, bootstrap, topic, partitions = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
settings = {"bootstrap.servers": bootstrap, **json.loads(sys.argv[5])}


def told(error, message):
    if not error:
        print(message.partition(), flush=True)


if role == "producer":
    producer = Producer(settings)
    while True:
        for partition in range(partitions):
            producer.produce(topic, b"x", partition=partition, on_delivery=told)
        producer.poll(0.005)
        time.sleep(0.005)
consumer = Consumer({**settings, "group.id": "librdkafka"})
consumer.subscribe([topic])
while True:
    message = consumer.poll(1)
    if message:
        told(message.error(), message)
