"""Drives aiokafka. Its loop has a thread of its own, so that heartbeats continue between commands."""
from __future__ import annotations

import asyncio
import threading
from typing import Any, Callable

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from driver import SERVERS, serve


async def send(producer: AIOKafkaProducer, topic: str, values: tuple[str, ...]) -> None:
    answers = [await producer.send(topic, value.encode(), partition=i % 3) for i, value in enumerate(values)]
    await asyncio.gather(*answers)


class Client:
    def __init__(self) -> None:
        self.producers: dict[str, AIOKafkaProducer] = {}

    async def producer(self, **settings: str | None) -> AIOKafkaProducer:
        key = repr(settings)
        if key not in self.producers:
            self.producers[key] = AIOKafkaProducer(bootstrap_servers=SERVERS, enable_idempotence=True, **settings)
            await self.producers[key].start()
        return self.producers[key]

    async def produce(self, codec: str, *values: str) -> None:
        await send(await self.producer(compression_type=None if codec == "none" else codec), "input", values)

    async def join(self) -> None:
        self.consumer = AIOKafkaConsumer(
            "input", bootstrap_servers=SERVERS, group_id="readers", auto_offset_reset="earliest", enable_auto_commit=False)
        await self.consumer.start()

    async def poll(self) -> list[str]:
        fetched = await self.consumer.getmany(timeout_ms=200)
        return [record.value.decode() for records in fetched.values() for record in records]

    async def commit(self) -> None:
        await self.consumer.commit()

    async def leave(self) -> None:
        await self.consumer.stop()

    async def transact(self, end: str, offset: str, *values: str) -> None:
        copier = await self.producer(transactional_id="copier")
        await copier.begin_transaction()
        await send(copier, "output", values)
        await copier.send_offsets_to_transaction({TopicPartition("input", 0): int(offset)}, "readers")
        await getattr(copier, end + "_transaction")()


class Blocking:
    """Has the methods of Client, and waits for their results."""

    def __init__(self) -> None:
        self.client, self.loop = Client(), asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def __getattr__(self, name: str) -> Callable[..., Any]:
        return lambda *words: asyncio.run_coroutine_threadsafe(getattr(self.client, name)(*words), self.loop).result()


serve(Blocking())
