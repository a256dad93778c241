"""Uses contexts, aliases and validateFields through Confluent's client and serializers."""

import json
import sys
import urllib.request

from confluent_kafka.schema_registry import (
    ConfigCompatibilityLevel, Metadata, MetadataProperties, Schema, SchemaReference, SchemaRegistryClient,
    SchemaRegistryError, ServerConfig)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

URL = sys.argv[1]


def registry(prefix=""):
    """Returns a client with an empty cache."""
    return SchemaRegistryClient({"url": URL + prefix})


def configure(path, **settings):
    """Changes the settings that the client's ServerConfig lacks."""
    request = urllib.request.Request(URL + path, json.dumps(settings).encode(), method="PUT")
    urllib.request.urlopen(request, timeout=60).close()


def record(name, **fields):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields.items()]})


def refused(status, call, *args):
    try:
        call(*args)
    except SchemaRegistryError as e:
        assert e.http_status_code == status, e
    else:
        raise AssertionError(f"{args} was accepted")


def topic(name):
    return SerializationContext(name, MessageField.VALUE)


def same_ids_in_each_context():
    written = {}
    for prefix, kind, cents in (("", "int", 1), ("/contexts/.eu", "string", "one"), ("/contexts/.us", "double", 1.5)):
        registry(prefix).register_schema("money", Schema(record("Money", cents=kind), "AVRO"))
        schema = Schema(record("Order", price="Money"), "AVRO", [SchemaReference("Money", "money", 1)])
        value = {"price": {"cents": cents}}
        written[prefix] = value, AvroSerializer(registry(prefix), schema)(value, topic("orders"))
    for prefix, (value, data) in written.items():
        assert data[:5] == b"\0\0\0\0\2", data
        assert AvroDeserializer(registry(prefix))(data, topic("orders")) == value
    assert registry().get_contexts() == [".", ".eu", ".us"]
    assert registry("/contexts/.eu").get_subjects() == [":.eu:money", ":.eu:orders-value"]


def consumer_without_a_context():
    data = AvroSerializer(registry("/contexts/.eu"), record("Refund", n="int"))({"n": 7}, topic("refunds"))
    assert AvroDeserializer(registry())(data, topic("refunds")) == {"n": 7}


def reference_across_contexts():
    schema = Schema(record("Invoice", total="Money"), "AVRO", [SchemaReference("Money", ":.eu:money", 1)])
    value = {"total": {"cents": "two"}}
    data = AvroSerializer(registry(), schema)(value, topic("invoices"))
    assert AvroDeserializer(registry())(data, topic("invoices")) == value


def alias():
    configure("/config/returns-value", alias=":.eu:refunds-value")
    latest = {"auto.register.schemas": False, "use.latest.version": True}
    data = AvroSerializer(registry(), conf=latest)({"n": 8}, topic("returns"))
    assert AvroDeserializer(registry())(data, topic("returns")) == {"n": 8}


def modes():
    other = Schema(record("Money", cents="boolean"), "AVRO")
    refused(409, registry().register_schema, ":.:money", other)
    registry().update_mode(":.us:", "READONLY")
    refused(422, registry("/contexts/.us").register_schema, "other", other)
    registry("/contexts/.eu").register_schema("other", other)


def settings():
    client = registry("/contexts/.checked")
    client.set_config(config=ServerConfig(compatibility=ConfigCompatibilityLevel.NONE))
    configure("/contexts/.checked/config", validateFields=True)
    reserved = Metadata(None, MetadataProperties({"confluent:reserved": "b"}), None)
    client.register_schema("s", Schema(record("R", a="int"), "AVRO", metadata=reserved))
    refused(409, client.register_schema, "s", Schema(record("R", b="int"), "AVRO"))
    client.register_schema("s", Schema(record("R", c="int"), "AVRO"))


for case in (same_ids_in_each_context, consumer_without_a_context, reference_across_contexts, alias, modes, settings):
    case()
    print("ok", case.__name__)
