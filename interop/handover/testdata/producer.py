"""Sends a record for each line "topic value", and prints "value error" when its fate is known. Arguments are settings."""
import sys
import threading

from confluent_kafka import Producer

producer = Producer(dict(setting.split("=") for setting in sys.argv[1:]), log_level=0)


def report(error, message):
    print(message.value().decode(), error or "", flush=True)


def poll():
    while True:
        producer.poll(1)


threading.Thread(target=poll, daemon=True).start()
for line in sys.stdin:
    topic, value = line.split()
    producer.produce(topic, value, key=value, on_delivery=report)
