"""What the package promises, next to the example."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
import understudy
from confluent_kafka.admin import AdminClient


def test_one_broker_by_default(kafka: understudy.Cluster) -> None:
    assert len(AdminClient({"bootstrap.servers": kafka.bootstrap_servers}).list_topics(timeout=60).brokers) == 1
    host, port = kafka.zookeeper.split(":")
    with socket.create_connection((host, int(port))) as zookeeper:
        zookeeper.sendall(b"srvr")
        assert b"Zookeeper version" in zookeeper.recv(4096)


def test_topics_are_replicated() -> None:
    topics: list[str | understudy.Topic] = ["orders", understudy.Topic("prices", partitions=4, replicas=2)]
    with understudy.start(brokers=3, topics=topics, settings={"num.partitions": 2}) as kafka:
        found = AdminClient({"bootstrap.servers": kafka.bootstrap_servers}).list_topics(timeout=60).topics
    assert [len(partition.isrs) for partition in found["orders"].partitions.values()] == [3, 3]
    assert [len(partition.isrs) for partition in found["prices"].partitions.values()] == [2, 2, 2, 2]


@pytest.mark.understudy(brokers=2, topics=["orders", "prices"], settings={"num.partitions": 3})
@pytest.mark.understudy(topics=[understudy.Topic("prices", partitions=2)], settings={"default.replication.factor": 1})
def test_marks_add_up(kafka: understudy.Cluster) -> None:
    found = AdminClient({"bootstrap.servers": kafka.bootstrap_servers}).list_topics(timeout=60)
    assert len(found.brokers) == 2
    assert [len(partition.replicas) for partition in found.topics["orders"].partitions.values()] == [1, 1, 1]
    assert len(found.topics["prices"].partitions) == 2


@pytest.mark.understudy(brokers=3, topics=["orders"])
def test_faults_until_heal(kafka: understudy.Cluster) -> None:
    assert kafka.provoke("kill", broker=2).broker == 2
    kafka.provoke("delay", topic="orders", delay_ms=5, count=2)
    assert [(fault.fault, fault.done) for fault in kafka.faults()] == [("kill", 1), ("delay", 0)]
    kafka.heal()
    assert kafka.faults() == []


def test_mistakes_are_named(kafka: understudy.Cluster) -> None:
    with pytest.raises(understudy.UnderstudyError, match="explode"):
        kafka.provoke("explode")
    with pytest.raises(understudy.UnderstudyError, match="did you mean num.partitions"):
        understudy.start(settings={"num.partition": 2})
    kafka.stop()
    with pytest.raises(understudy.UnderstudyError, match="stopped"):
        kafka.heal()


def test_parallel_clusters_have_their_own_ports() -> None:
    with ThreadPoolExecutor(4) as threads:
        clusters = list(threads.map(lambda _: understudy.start(), range(4)))
    assert len({cluster.bootstrap_servers for cluster in clusters}) == 4
    for cluster in clusters:
        cluster.heal()  # it has outlived the thread that started it
        cluster.stop()
