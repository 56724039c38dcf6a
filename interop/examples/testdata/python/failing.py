"""The report of this test has the servers' log."""

import pytest
import understudy


@pytest.mark.understudy(brokers=2)
def test_fails(kafka: understudy.Cluster) -> None:
    assert kafka.provoke("kill", broker=1).broker == 2
