"""Sends a record for each line "partition value", and prints "value delivered" when its fate is known."""
import sys
import threading

from confluent_kafka import Producer

topic = sys.argv[1]
producer = Producer(dict(setting.split("=") for setting in sys.argv[2:]))


def report(error, message):
    print(message.value().decode(), error is None, flush=True)


def poll():
    while True:
        producer.poll(1)


threading.Thread(target=poll, daemon=True).start()
for line in sys.stdin:
    partition, value = line.split()
    producer.produce(topic, value, partition=int(partition), on_delivery=report)
