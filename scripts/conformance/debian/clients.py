"""Arguments: CLIENT [VARIANT]. conformance_test.go describes the environment and the output."""
import logging
import os
import queue
import ssl
import sys
import types

HOST, CA, LOGIN, SECRET, NAME, BODY = (os.environ[k] for k in ("HOST", "CA", "LOGIN", "SECRET", "NAME", "BODY"))
PORT = int(os.environ["PORT"])
ADDRESS = f"{HOST}:{PORT}"
TLS = ssl.create_default_context(cafile=CA)
TIMEOUT = 60


def kafka_python(mechanism):
    from kafka import KafkaConsumer, KafkaProducer
    login = dict(bootstrap_servers=ADDRESS, security_protocol="SASL_SSL", ssl_cafile=CA, sasl_mechanism=mechanism,
                 sasl_plain_username=LOGIN, sasl_plain_password=SECRET, api_version_auto_timeout_ms=5000,
                 sasl_oauth_token_provider=types.SimpleNamespace(token=lambda: SECRET))
    KafkaProducer(**login).send(NAME, BODY.encode()).get(TIMEOUT)
    consumer = KafkaConsumer(NAME, group_id=NAME, auto_offset_reset="earliest", **login)
    record = next(consumer)
    consumer.commit()
    consumer.close()
    return record.value.decode()


def confluent(mechanism):
    from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

    def on_error(error):
        if error.code() == KafkaError._AUTHENTICATION:
            raise KafkaException(error)

    login = {"bootstrap.servers": ADDRESS, "security.protocol": "SASL_SSL", "ssl.ca.location": CA,
             "sasl.mechanism": mechanism, "sasl.username": LOGIN, "sasl.password": SECRET, "error_cb": on_error}
    producer = Producer(login)
    producer.produce(NAME, BODY)
    producer.flush(TIMEOUT)
    consumer = Consumer({**login, "group.id": NAME, "auto.offset.reset": "earliest"})
    consumer.subscribe([NAME])
    record = consumer.poll(TIMEOUT)
    consumer.commit(record, asynchronous=False)
    consumer.close()
    return record.value().decode()


def pika():
    from pika import BlockingConnection, ConnectionParameters, PlainCredentials, SSLOptions
    login = ConnectionParameters(HOST, PORT, "/", PlainCredentials(LOGIN, SECRET), ssl_options=SSLOptions(TLS, HOST))
    with BlockingConnection(login) as connection:
        channel = connection.channel()
        channel.queue_declare(NAME, durable=True)
        channel.basic_publish("", NAME, BODY)
        return next(channel.consume(NAME, auto_ack=True))[2].decode()


def py_amqp(mechanism):
    from amqp import Connection, Message
    tls = dict(ca_certs=CA, cert_reqs=ssl.CERT_REQUIRED, server_hostname=HOST)
    with Connection(ADDRESS, LOGIN, SECRET, login_method=mechanism, ssl=tls) as connection:
        channel, received = connection.channel(), []
        channel.queue_declare(NAME, durable=True, auto_delete=False)
        channel.basic_publish(Message(BODY), routing_key=NAME)
        channel.basic_consume(NAME, no_ack=True, callback=received.append)
        while not received:
            connection.drain_events(TIMEOUT)
        return received[0].body


def proton():
    from proton import Message, SSLDomain
    from proton.utils import BlockingConnection
    tls = SSLDomain(SSLDomain.MODE_CLIENT)
    tls.set_trusted_ca_db(CA)
    tls.set_peer_authentication(SSLDomain.VERIFY_PEER_NAME)
    connection = BlockingConnection(f"amqps://{ADDRESS}", TIMEOUT, ssl_domain=tls, user=LOGIN, password=SECRET)
    connection.create_sender(NAME).send(Message(BODY))
    receiver = connection.create_receiver(NAME)
    message = receiver.receive()
    receiver.accept()
    connection.close()
    return message.body


def stomp_py(version):
    import stomp
    connection = getattr(stomp, "Connection" + version.replace(".", ""))([(HOST, PORT)])
    connection.set_ssl([(HOST, PORT)], ca_certs=CA)
    listener, received = stomp.ConnectionListener(), queue.Queue()
    listener.on_message = received.put
    connection.set_listener("", listener)
    connection.connect(LOGIN, SECRET, wait=True)
    connection.send(f"/queue/{NAME}", BODY)
    connection.subscribe(f"/queue/{NAME}", id="1")
    return received.get(timeout=TIMEOUT).body


def paho(version, transport):
    from paho.mqtt import client as mqtt
    client, received = mqtt.Client(NAME, protocol=getattr(mqtt, version), transport=transport), []
    client.tls_set_context(TLS)
    client.username_pw_set(LOGIN, SECRET)

    def on_connect(_client, _data, _flags, code, *_):
        if code != 0:
            sys.exit(mqtt.connack_string(code) if isinstance(code, int) else str(code))
        client.subscribe(NAME, 1)

    client.on_connect = on_connect
    client.on_subscribe = lambda *_: client.publish(NAME, BODY, 1)
    client.on_message = lambda _client, _data, message: received.append(message)
    client.connect(HOST, PORT)
    while not received:
        code = client.loop()
        assert code == 0, mqtt.error_string(code)
    return received[0].payload.decode()


def aws(service):
    import boto3
    return boto3.client(service, "us-east-1", endpoint_url=f"https://{ADDRESS}", verify=CA,
                        aws_access_key_id=LOGIN, aws_secret_access_key=SECRET)


def boto3_sqs():
    sqs = aws("sqs")
    url = sqs.create_queue(QueueName=NAME)["QueueUrl"]
    sqs.send_message(QueueUrl=url, MessageBody=BODY)
    message = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"][0]
    sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    return message["Body"]


def boto3_kinesis():
    kinesis = aws("kinesis")
    kinesis.create_stream(StreamName=NAME, ShardCount=1)
    shard = kinesis.put_record(StreamName=NAME, PartitionKey="key", Data=BODY)["ShardId"]
    start = kinesis.get_shard_iterator(StreamName=NAME, ShardId=shard, ShardIteratorType="TRIM_HORIZON")
    return kinesis.get_records(ShardIterator=start["ShardIterator"])["Records"][0]["Data"].decode()


logging.basicConfig()
print(globals()[sys.argv[1]](*sys.argv[2:]))
