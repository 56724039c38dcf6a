"""The report of each test has the servers' log."""

import pytest
import understudy


@pytest.mark.understudy(brokers=2)
def test_fails(kafka: understudy.Cluster) -> None:
    assert kafka.provoke("kill", broker=1).broker == 2


def test_fails_after_the_stop() -> None:
    with understudy.start() as kafka:
        kafka.provoke("stop-ensemble")
    assert kafka.bootstrap_servers == ""
