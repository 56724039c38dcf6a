"""Kills a leader in the middle of a transaction. docs/testing.md says how to install understudy."""

from contextlib import closing

import pytest
import understudy
from confluent_kafka import Consumer, Producer

TIMEOUT_SECONDS = 60


@pytest.mark.understudy(brokers=3, topics=["payments"])
def test_transaction_survives_its_leader(kafka: understudy.Cluster) -> None:
    servers = {"bootstrap.servers": kafka.bootstrap_servers}
    producer = Producer({**servers, "transactional.id": "transfer"})
    producer.init_transactions(TIMEOUT_SECONDS)
    producer.begin_transaction()
    producer.produce("payments", b"debit")
    assert producer.flush(TIMEOUT_SECONDS) == 0
    kafka.provoke("kill", topic="payments")
    producer.produce("payments", b"credit")
    producer.commit_transaction(TIMEOUT_SECONDS)

    settings = {**servers, "group.id": "audit", "auto.offset.reset": "earliest"}
    with closing(Consumer({**settings, "isolation.level": "read_committed"})) as audit:
        audit.subscribe(["payments"])
        records = audit.consume(2, TIMEOUT_SECONDS)
    assert [record.value() for record in records] == [b"debit", b"credit"]
