"""Evolves a schema with a reference in each format, and produces a record with every version.

It runs until standard input closes, and answers each input line after one more round. Then Confluent's deserializers
and 'flotilla consume' read all records. Only the client's default retries apply.
"""

import itertools
import json
import select
import subprocess
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, timestamp_pb2

URL, KAFKA, FLOTILLA, BROKERS = sys.argv[1:]


def registry():
    """Returns a client with an empty cache."""
    return SchemaRegistryClient({"url": URL})


def flotilla(*args, text=None):
    return subprocess.check_output([FLOTILLA, "--brokers", BROKERS, *args], input=text, encoding="utf-8")


def order(n):
    return {"name": f"café {n}", "price": {"cents": n + 1}}


def importing(client, kind, name, imported, schema):
    client.register_schema(name, Schema(json.dumps(imported), kind))
    return Schema(json.dumps(schema), kind, [SchemaReference(name, name, 1)])


def avro(client, n, conf):
    money = {"type": "record", "name": "shop.Money", "fields": [{"name": "cents", "type": "int"}]}
    fields = [{"name": "name", "type": "string", "default": str(n)}, {"name": "price", "type": "shop.Money"}]
    schema = {"type": "record", "name": "shop.Order", "fields": fields}
    return AvroSerializer(client, importing(client, "AVRO", "shop.Money", money, schema), conf=conf), order(n)


def json_schema(client, n, conf):
    money = {"type": "object", "properties": {"cents": {"type": "integer"}}}
    properties = {"name": {"type": "string", "maxLength": 20 + n}, "price": {"$ref": "money.json"}}
    schema = {"title": "Order", "type": "object", "properties": properties}
    return JSONSerializer(importing(client, "JSON", "money.json", money, schema), client, conf=conf), order(n)


def order_class(n):
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)

    def field(name, number, kind, **more):
        return dict(name=name, number=number, type=kind, label="LABEL_OPTIONAL", **more)

    def add(name, messages, imports=()):
        pool.Add(descriptor_pb2.FileDescriptorProto(
            name=name, package="shop", syntax="proto3", message_type=messages, dependency=imports))

    add("shop/money.proto", [{"name": "Money", "field": [field("cents", 1, "TYPE_INT32")]}])
    fields = [
        field("name", 1, "TYPE_STRING"),
        field("price", 2, "TYPE_MESSAGE", type_name=".shop.Money"),
        field(f"time{n}", 3 + n, "TYPE_MESSAGE", type_name=".google.protobuf.Timestamp"),
    ]
    add("order.proto", [{"name": "Other"}, {"name": "Order", "field": fields}],
        ["shop/money.proto", "google/protobuf/timestamp.proto"])
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def protobuf(client, n, conf):
    message = order_class(n)
    return ProtobufSerializer(message, client, conf), message(**order(n))


SERIALIZERS = {"avro": avro, "json": json_schema, "protobuf": protobuf}


def produce(producer, n):
    for topic, make in SERIALIZERS.items():
        conf = {"normalize.schemas": n % 3 == 2}
        if n % 2:
            conf["schema.id.serializer"] = header_schema_id_serializer
        results = []
        registered = {"auto.register.schemas": False}
        for more in ({}, registered, registered | {"use.latest.version": True}):
            serializer, value = make(registry(), n, conf | more)
            context = SerializationContext(topic, MessageField.VALUE, [])
            results.append((serializer(value, context), context.headers))
        assert results[0] == results[1] == results[2], results
        producer.produce(topic, results[0][0], headers=results[0][1])


def verify(topic, deserialize, rounds):
    assert registry().get_versions(f"{topic}-value") == list(range(1, rounds + 1))
    message = ["--value-message", "Order"] if topic == "protobuf" else []
    flotilla("produce", topic, "--value-subject", f"{topic}-value", *message, text=json.dumps(order(rounds)))
    want = [order(n) for n in range(rounds + 1)]
    consumer = Consumer({"bootstrap.servers": KAFKA, "group.id": topic, "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, 0)])
    got = [deserialize(m.value(), SerializationContext(topic, MessageField.VALUE, m.headers()))
           for m in consumer.consume(len(want), 60)]
    consumer.close()
    assert got == want, got
    printed = flotilla("consume", topic, "--until", "end", "--decode")
    assert [json.loads(line) for line in printed.splitlines()] == want, printed


def main():
    for topic in SERIALIZERS:
        flotilla("topic", "create", topic, "--partitions", "1", "--set", "confluent.value.schema.validation=true",
                 "--set", "value.schema.validation.level=payload")
    producer = Producer({"bootstrap.servers": KAFKA, "enable.idempotence": True})
    for n in itertools.count():
        line = sys.stdin.readline() if select.select([sys.stdin], [], [], 0)[0] else None
        if line == "":
            break
        produce(producer, n)
        if line:
            print(n, flush=True)
    assert producer.flush(60) == 0
    verify("avro", AvroDeserializer(registry()), n)
    verify("json", JSONDeserializer(None, schema_registry_client=registry()), n)
    messages = ProtobufDeserializer(order_class(0), schema_registry_client=registry())
    verify("protobuf", lambda *args: json_format.MessageToDict(messages(*args)), n)
    print(f"{n} versions in each format")


main()
