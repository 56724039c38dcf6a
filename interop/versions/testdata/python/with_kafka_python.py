"""Drives kafka-python, which guesses the brokers' version from their list of APIs."""
from __future__ import annotations

from functools import cached_property, lru_cache

from driver import SERVERS, serve
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer
from kafka.admin import NewTopic
from kafka.structs import OffsetAndMetadata, TopicPartition

BOOTSTRAP = SERVERS.split(",")


@lru_cache
def producer_of(codec: str) -> KafkaProducer:
    compression = None if codec == "none" else codec
    return KafkaProducer(bootstrap_servers=BOOTSTRAP, compression_type=compression, acks="all", retries=1000)


def send(producer: KafkaProducer, topic: str, values: tuple[str, ...]) -> None:
    answers = [producer.send(topic, value.encode(), partition=i % 3) for i, value in enumerate(values)]
    for answer in answers:
        answer.get()


class Client:
    @cached_property
    def copier(self) -> KafkaProducer:
        producer = KafkaProducer(bootstrap_servers=BOOTSTRAP, transactional_id="copier")
        producer.init_transactions()
        return producer

    def produce(self, codec: str, *values: str) -> None:
        send(producer_of(codec), "input", values)

    def join(self) -> None:
        self.consumer = KafkaConsumer(
            "input", bootstrap_servers=BOOTSTRAP, group_id="readers", auto_offset_reset="earliest", enable_auto_commit=False)

    def poll(self) -> list[str]:
        return [record.value.decode() for records in self.consumer.poll(1000).values() for record in records]

    def commit(self) -> None:
        self.consumer.commit()

    def leave(self) -> None:
        self.consumer.close()

    def transact(self, end: str, offset: str, *values: str) -> None:
        self.copier.begin_transaction()
        send(self.copier, "output", values)
        offsets = {TopicPartition("input", 0): OffsetAndMetadata(int(offset), "", -1)}
        self.copier.send_offsets_to_transaction(offsets, "readers")
        getattr(self.copier, end + "_transaction")()

    def create(self, topic: str) -> None:
        KafkaAdminClient(bootstrap_servers=BOOTSTRAP).create_topics([NewTopic(topic, 2, 3)])


serve(Client())
