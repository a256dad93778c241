"""The verbs in aiokafka."""
import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType

from records import PATIENCE, parse, show


class AioKafka:
    def __init__(self, brokers: str) -> None:
        self.brokers = brokers

    async def write(self, topic: str, codec: str, ending: str, *records: str) -> list[int]:
        async with AIOKafkaProducer(bootstrap_servers=self.brokers, compression_type=None if codec == "none" else codec,
                                    enable_idempotence=True,
                                    transactional_id=None if ending == "plain" else topic) as p:
            if ending != "plain":
                await p.begin_transaction()
            futures = [await p.send(topic, **parse(text)) for text in records]
            offsets = [(await future).offset for future in futures]
            if ending != "plain":
                await getattr(p, ending + "_transaction")()
            return offsets

    @asynccontextmanager
    async def consumer(self, group: str, *topics: str) -> AsyncIterator[AIOKafkaConsumer]:
        c = AIOKafkaConsumer(*topics, bootstrap_servers=self.brokers, group_id=group, auto_offset_reset="earliest",
                             enable_auto_commit=False, isolation_level="read_committed", fetch_max_wait_ms=100)
        try:
            await c.start()
            yield c
        finally:
            with suppress(asyncio.CancelledError):  # stop() cancels the client's tasks, and can pass that on.
                await c.stop()

    async def read(self, topic: str, start: str, count: str) -> list[str]:
        async with self.consumer(topic) as c:
            c.assign([TopicPartition(topic, 0)])
            c.seek(TopicPartition(topic, 0), int(start))
            return [show(await asyncio.wait_for(c.getone(), PATIENCE)) for _ in range(int(count))]

    async def bounds(self, topic: str) -> tuple[int, int]:
        p = TopicPartition(topic, 0)
        async with self.consumer(topic) as c:
            return (await c.beginning_offsets([p]))[p], (await c.end_offsets([p]))[p]

    async def resume(self, topic: str) -> list[str]:
        async with self.consumer(topic, topic) as c:
            r = await asyncio.wait_for(c.getone(), PATIENCE)
            await c.commit({TopicPartition(topic, 0): r.offset + 1})
            return [show(r)]

    async def commit(self, topic: str, offset: str, metadata: str) -> None:
        async with self.consumer(topic) as c:
            c.assign([TopicPartition(topic, 0)])
            await c.commit({TopicPartition(topic, 0): (int(offset), metadata)})

    @asynccontextmanager
    async def admin(self) -> AsyncIterator[AIOKafkaAdminClient]:
        admin = AIOKafkaAdminClient(bootstrap_servers=self.brokers)
        try:
            await admin.start()
            yield admin
        finally:
            await admin.close()

    async def committed(self, topic: str) -> tuple[int, str]:
        async with self.admin() as admin:
            return (await admin.list_consumer_group_offsets(topic)).get(TopicPartition(topic, 0), (-1, ""))

    async def configure(self, topic: str, name: str, value: str) -> None:
        async with self.admin() as admin:
            await admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, {name: value})])

    async def setting(self, topic: str, name: str) -> list[str]:
        async with self.admin() as admin:
            [response] = await admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic, {name: None})])
            return [entry["config_value"] for entry in response.to_object()["resources"][0]["config_entries"]]
