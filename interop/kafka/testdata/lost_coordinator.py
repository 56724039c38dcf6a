"""Commits offsets in a transaction, and again when the group's coordinator has left the metadata: confluent-kafka."""
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, group = sys.argv[1:]
member = Consumer({"bootstrap.servers": bootstrap, "group.id": group}).consumer_group_metadata()
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": group})
producer.init_transactions()


def commit(offset: int | None) -> None:
    producer.begin_transaction()
    for partition in range(3):
        producer.produce("t", b"x", partition=partition)
    producer.flush()
    if offset is not None:
        producer.send_offsets_to_transaction([TopicPartition("t", 0, offset)], member)
    producer.commit_transaction()


def lists_all_brokers() -> bool:
    try:
        return len(producer.list_topics(timeout=1).brokers) == 3
    except KafkaException:  # librdkafka repeats the request at the same broker, which may be the dead one
        return True


commit(1)
print("committed", flush=True)
sys.stdin.read()  # until the coordinator is dead
while lists_all_brokers():
    time.sleep(0.05)
commit(None)  # after this, all connections are open, and none changes any more
commit(2)
