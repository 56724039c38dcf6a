"""clients.py LIBRARY SERVERS ROLE…: see doc.go."""
import itertools
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer

CUT, MOVED, ENDING = 1, 2, 3
phase = 0


def await_phase(wanted):
    while phase < wanted:
        time.sleep(0.05)


def write(producer, topic, value, *partitions):
    for partition in partitions:
        producer.produce(topic, value, partition=partition)
    producer.flush()


class Client:
    def __init__(self, role):
        self.name, self.config = f"{sys.argv[1]}-{role}", {"bootstrap.servers": sys.argv[2]}
        try:
            getattr(self, role)()
        except BaseException as e:
            self.say("dead", repr(e))

    def say(self, event, detail=""):
        os.write(1, f"{self.name} {event} {detail}\n".encode())

    def values(self):
        for number in itertools.takewhile(lambda _: phase < ENDING, itertools.count()):
            yield number, f"{self.name}.{number}" + ".cut" * (phase == CUT)

    def delivered(self, error, message):
        value = message.value().decode()
        self.say("failed" if error else "acked", f"{value} {error}" if error else value)

    def idempotent(self):
        producer = Producer({**self.config, "enable.idempotence": True})
        for number, value in self.values():
            producer.produce("plain", value, self.name, partition=number % 3, on_delivery=self.delivered)
            time.sleep(0.2)
            producer.poll(0)
            self.say("polled")
        producer.flush()
        self.say("done")

    def transactional_producer(self):
        producer = Producer({**self.config, "transactional.id": self.name})
        producer.init_transactions()
        return producer

    def transactional(self):
        producer = self.transactional_producer()
        for number, value in self.values():
            try:
                producer.begin_transaction()
                write(producer, "atomic", value, 0, 1, 2)
                time.sleep(0.5)
                producer.abort_transaction() if number % 4 == 3 else producer.commit_transaction()
                self.say("aborted" if number % 4 == 3 else "acked", value)
            except (KafkaException, SystemError) as e:  # a fatal error in flush is the second kind
                self.say("failed", f"{value} {e}")
                producer = self.transactional_producer()
        self.say("done")

    def held(self):
        self.config["transaction.timeout.ms"] = 900_000
        producer = self.transactional_producer()
        producer.begin_transaction()
        write(producer, "held", self.name, 0)
        self.say("begun")
        await_phase(CUT)
        write(producer, "held", self.name, 1, 2)
        self.say("written")
        await_phase(MOVED)
        try:
            producer.commit_transaction()
            self.say("acked", self.name)
        except KafkaException as e:
            self.say("failed", f"{self.name} {e}")
        self.say("done")

    def restarted(self):
        self.running(leaves=True)
        self.say("left")
        await_phase(MOVED)
        self.running()

    def running(self, leaves=False):
        consumer = Consumer({**self.config, "group.id": self.name, "auto.offset.reset": "earliest", "enable.auto.commit": False})
        consumer.subscribe(["plain", "atomic"])
        cut = set()
        while not leaves or len(cut) < 3:
            messages = consumer.consume(1000, 0.4)
            for message in messages:
                if message.error():
                    self.say("warned", message.error())
                    continue
                self.say("read", f"{message.value().decode()}/{message.partition()}")
                if message.value().endswith(b".cut"):
                    cut.add(message.partition())
            try:
                if messages:
                    consumer.commit(asynchronous=False)
            except KafkaException as e:
                self.say("warned", e)
        consumer.close()


for role in sys.argv[3:]:
    threading.Thread(target=Client, args=[role]).start()
for _ in sys.stdin:
    phase += 1
os._exit(0)
