"""Drives confluent-kafka, which brings the librdkafka of its version."""
from __future__ import annotations

from functools import cached_property, lru_cache

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from driver import SERVERS, serve

BOOTSTRAP = {"bootstrap.servers": SERVERS}


@lru_cache
def producer_of(codec: str) -> Producer:
    return Producer({**BOOTSTRAP, "compression.type": codec, "enable.idempotence": True})


def send(producer: Producer, topic: str, values: tuple[str, ...]) -> None:
    errors: list[object] = []
    for i, value in enumerate(values):
        producer.produce(topic, value, partition=i % 3, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    assert errors == [None] * len(values), errors


class Client:
    @cached_property
    def admin(self) -> AdminClient:
        return AdminClient(BOOTSTRAP)

    @cached_property
    def copier(self) -> Producer:
        producer = Producer({**BOOTSTRAP, "transactional.id": "copier"})
        producer.init_transactions()
        return producer

    def produce(self, codec: str, *values: str) -> None:
        send(producer_of(codec), "input", values)

    def join(self) -> None:
        self.consumer = Consumer(
            {**BOOTSTRAP, "group.id": "readers", "auto.offset.reset": "earliest", "enable.auto.commit": False})
        self.consumer.subscribe(["input"])

    def poll(self) -> list[str]:
        message = self.consumer.poll(0.2)
        if message is None or message.error() and message.error().code() == KafkaError._TRANSPORT:  # it reconnects
            return []
        assert message.error() is None, message.error()
        return [message.value().decode()]

    def commit(self) -> None:
        try:
            self.consumer.commit(asynchronous=False)
        except KafkaException as error:
            if error.args[0].code() != KafkaError._NO_OFFSET:  # all is committed already
                raise

    def leave(self) -> None:
        self.consumer.close()

    def transact(self, end: str, offset: str, *values: str) -> None:
        self.copier.begin_transaction()
        send(self.copier, "output", values)
        offsets = [TopicPartition("input", 0, int(offset))]
        self.copier.send_offsets_to_transaction(offsets, self.consumer.consumer_group_metadata())
        getattr(self.copier, end + "_transaction")()

    def create(self, topic: str) -> None:
        self.admin.create_topics([NewTopic(topic, 2, 3)])[topic].result()

    def describe(self) -> list[object]:
        return [len(self.admin.list_topics().brokers), self.admin.list_groups("readers", timeout=60)[0].state]


serve(Client())
