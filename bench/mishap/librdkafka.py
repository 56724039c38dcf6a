"""Sends a record for each line "partition key value padding", and prints "value delivered" when its fate is known."""
import os
import sys
import threading

from confluent_kafka import Producer

noise = os.urandom(500_000).hex().encode()
topic = sys.argv[1]
producer = Producer(dict(setting.split("=") for setting in sys.argv[2:]))


def report(error, message):
    print(message.value().decode(), "true" if error is None else "false", flush=True)
    if error:
        print(topic, "refused", message.value(), error, file=sys.stderr)


def poll():
    while True:
        producer.poll(1)


threading.Thread(target=poll, daemon=True).start()
for line in sys.stdin:
    partition, key, value, padding = line.split()
    headers = {"padding": noise[: int(padding)]}
    producer.produce(topic, value, key, partition=int(partition), headers=headers, on_delivery=report)
