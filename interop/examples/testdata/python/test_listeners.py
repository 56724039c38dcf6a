"""Fixed ports, SASL and TLS, with the usual clients."""

import asyncio
import os

import pytest
import understudy
from aiokafka import AIOKafkaProducer  # type: ignore[import-not-found]
from confluent_kafka.admin import AdminClient
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, SchemaRegistryError
from kafka import KafkaProducer  # type: ignore[import-untyped]

PORTS = [int(port) for port in os.environ["FREE_PORTS"].split()]


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])
def test_clients_use_every_listener_after_heal(mechanism: str) -> None:
    protocols = ["SASL_SSL", "SASL_PLAINTEXT", "SSL", "PLAINTEXT"]
    settings = {"sasl.enabled.mechanisms": mechanism, "ssl.client.auth": "required"}
    with understudy.start(listeners=protocols, settings=settings, topics=["orders"]) as kafka:
        assert kafka.endpoint().mechanism == mechanism
        assert kafka.endpoint().bootstrap_servers == kafka.bootstrap_servers
        kafka.provoke("kill", broker=1)
        kafka.heal()
        for endpoint in map(kafka.endpoint, protocols):
            assert "orders" in AdminClient(endpoint.librdkafka()).list_topics(timeout=60).topics
            producer = KafkaProducer(**endpoint.kafka_python())
            offset = producer.send("orders", b"tea").get(60).offset
            producer.close()
            assert asyncio.run(send_with_aiokafka(endpoint)) == offset + 1


async def send_with_aiokafka(endpoint: understudy.Endpoint) -> int:
    async with AIOKafkaProducer(**endpoint.kafka_python()) as producer:
        return int((await producer.send_and_wait("orders", b"milk")).offset)


@pytest.mark.understudy(listeners=["SASL_PLAINTEXT"], users={"alice": "secret"})
def test_own_users_log_in(kafka: understudy.Cluster) -> None:
    login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": "secret"}
    assert len(AdminClient({**kafka.endpoint().librdkafka(), **login}).list_topics(timeout=60).brokers) == 1
    with pytest.raises(understudy.UnderstudyError, match="no listener SSL: the cluster has SASL_PLAINTEXT"):
        kafka.endpoint("SSL")


@pytest.mark.understudy(ports=[1], listeners=["PLAINTEXT", understudy.Listener("SSL", name="outside", ports=PORTS[2:])])
@pytest.mark.understudy(ports=PORTS[:1], zookeeper_port=PORTS[1])
def test_fixed_ports(kafka: understudy.Cluster) -> None:
    addresses = [kafka.bootstrap_servers, kafka.zookeeper, kafka.endpoint("outside").bootstrap_servers]
    assert addresses == [f"127.0.0.1:{port}" for port in PORTS]
    with pytest.raises(understudy.UnderstudyError, match=f"localhost:{PORTS[0]}.*already in use"):
        understudy.start(ports=PORTS[:1])


@pytest.mark.understudy(brokers=2, settings={"broker.id": 0})
def test_broker_zero(kafka: understudy.Cluster) -> None:
    assert sorted(AdminClient(kafka.endpoint().librdkafka()).list_topics(timeout=60).brokers) == [0, 1]
    assert kafka.provoke("kill", broker=0).broker == 0


@pytest.mark.understudy(listeners=["SASL_SSL"], schema_registry=True)
def test_schema_registry_of_a_secured_cluster(kafka: understudy.Cluster) -> None:
    settings = kafka.schema_registry().confluent()
    assert SchemaRegistryClient(settings).register_schema("a", Schema('"int"', "AVRO")) == 1
    del settings["basic.auth.user.info"]
    with pytest.raises(SchemaRegistryError, match="401"):
        SchemaRegistryClient(settings).get_subjects()


def test_schema_registry_is_off_by_default(kafka: understudy.Cluster) -> None:
    with pytest.raises(understudy.UnderstudyError, match="schema_registry=True"):
        kafka.schema_registry()
