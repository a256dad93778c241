"""The verbs in kafka-python."""
from contextlib import closing

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import ConfigResource, ConfigResourceType, KafkaAdminClient
from kafka.structs import OffsetAndMetadata

from records import PATIENCE, parse, show


class KafkaPython:
    def __init__(self, brokers: str) -> None:
        self.brokers = brokers.split(",")

    def write(self, topic: str, codec: str, ending: str, *records: str) -> list[int]:
        with closing(KafkaProducer(bootstrap_servers=self.brokers, compression_type=None if codec == "none" else codec,
                                   transactional_id=None if ending == "plain" else topic)) as p:
            if ending != "plain":
                p.init_transactions()
                p.begin_transaction()
            futures = [p.send(topic, **parse(text)) for text in records]
            offsets = [future.get(PATIENCE).offset for future in futures]
            if ending != "plain":
                getattr(p, ending + "_transaction")()
            return offsets

    def consumer(self, group: str | None = None) -> closing[KafkaConsumer]:
        return closing(KafkaConsumer(
            bootstrap_servers=self.brokers, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False,
            isolation_level="read_committed", consumer_timeout_ms=1000 * PATIENCE, fetch_max_wait_ms=100))

    def read(self, topic: str, start: str, count: str) -> list[str]:
        with self.consumer() as c:
            c.assign([TopicPartition(topic, 0)])
            c.seek(TopicPartition(topic, 0), int(start))
            return [show(next(c)) for _ in range(int(count))]

    def bounds(self, topic: str) -> tuple[int, int]:
        p = TopicPartition(topic, 0)
        with self.consumer() as c:
            return c.beginning_offsets([p])[p], c.end_offsets([p])[p]

    def resume(self, topic: str) -> list[str]:
        with self.consumer(topic) as c:
            c.partitions_for_topic(topic)  # Without metadata, the first assignment is empty.
            c.subscribe([topic])
            r = next(c)
            c.commit({TopicPartition(topic, 0): OffsetAndMetadata(r.offset + 1, "", r.leader_epoch)})
            return [show(r)]

    def commit(self, topic: str, offset: str, metadata: str) -> None:
        with self.consumer(topic) as c:
            c.commit({TopicPartition(topic, 0): OffsetAndMetadata(int(offset), metadata, -1)})

    def committed(self, topic: str) -> tuple[int, str]:
        with self.consumer(topic) as c:
            found = c.committed(TopicPartition(topic, 0), metadata=True)
            return (found.offset, found.metadata) if found else (-1, "")

    def configure(self, topic: str, name: str, value: str) -> None:
        with closing(KafkaAdminClient(bootstrap_servers=self.brokers)) as admin:
            admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, {name: value})])

    def setting(self, topic: str, name: str) -> list[str]:
        with closing(KafkaAdminClient(bootstrap_servers=self.brokers)) as admin:
            found = admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)], config_filter="all")
            return [found["topic"][topic][name]["value"]]
