"""aiokafka: the verbs version, produce and transact of README.md."""
import asyncio
import sys

import aiokafka

from common import main, require


async def send_all(brokers, topic, codec):
    failed = []

    def delivered(future):
        if future.exception():
            failed.append(future.exception())
        else:
            print("acked", future.result().offset, flush=True)

    # The timeout also limits how long a batch waits for a leader.
    async with aiokafka.AIOKafkaProducer(bootstrap_servers=brokers, enable_idempotence=True, request_timeout_ms=150000,
                                         compression_type=None if codec == "none" else codec) as p:
        while line := await asyncio.to_thread(sys.stdin.readline):
            key, value = line.rstrip("\n").split(":", 1)
            (await p.send(topic, key=key.encode(), value=value.encode())).add_done_callback(delivered)
        await p.flush()
    require(not failed, failed[:3])


async def transact(brokers, transactional_id, topic):
    async with aiokafka.AIOKafkaProducer(bootstrap_servers=brokers, transactional_id=transactional_id) as p:
        async with p.transaction():
            while line := await asyncio.to_thread(sys.stdin.readline):
                key, value = line.rstrip("\n").split(":", 1)
                await p.send_and_wait(topic, key=key.encode(), value=value.encode())


main(lambda: "aiokafka " + aiokafka.__version__, produce=lambda *args: asyncio.run(send_all(*args)),
     transact=lambda *args: asyncio.run(transact(*args)))
