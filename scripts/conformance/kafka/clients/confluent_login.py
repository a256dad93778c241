"""Logs in with SASL_PLAINTEXT, and reads its own record. Arguments: MECHANISM ADDRESS USER PASSWORD."""
import sys

from confluent_kafka import Consumer, KafkaError, Producer

mechanism, address, user, password = sys.argv[1:]
settings = {"bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanisms": mechanism,
            "sasl.username": user, "sasl.password": password}
errors = []
producer = Producer({**settings, "error_cb": lambda error: errors.append(error.code())})
producer.produce("greetings", "received")
while producer.flush(0.1):
    if KafkaError._AUTHENTICATION in errors:
        print("refused", flush=True)
        sys.exit()
consumer = Consumer({**settings, "group.id": "readers", "auto.offset.reset": "earliest"})
consumer.subscribe(["greetings"])
print(consumer.poll().value().decode(), flush=True)
consumer.close()
