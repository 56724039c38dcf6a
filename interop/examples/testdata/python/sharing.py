"""The tests share a cluster. Each report has only its own part of the log."""

from collections.abc import Iterator

import pytest
import understudy


@pytest.fixture(scope="session")
def shared() -> Iterator[understudy.Cluster]:
    with understudy.start(brokers=2) as kafka:
        yield kafka


@pytest.fixture
def failing_teardown() -> Iterator[None]:
    yield
    pytest.fail("the second report of this test repeats nothing")


def test_passes(shared: understudy.Cluster) -> None:
    assert shared.provoke("pause", broker=2).done == 1


@pytest.mark.usefixtures("failing_teardown")
def test_fails_twice(shared: understudy.Cluster) -> None:
    assert shared.provoke("kill", broker=2).done == 0


def test_fails_after_the_stop(shared: understudy.Cluster) -> None:
    shared.provoke("stop-ensemble")
    shared.stop()
    assert shared.log() == ""
