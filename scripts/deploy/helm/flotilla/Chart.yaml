apiVersion: v2
name: flotilla
description: A Raft-replicated log for the clients of Kafka, RabbitMQ, ActiveMQ, MQTT, Pulsar, SQS, Kinesis and Pub/Sub
type: application
# Both versions repeat cmd/flotilla/VERSION, and a test checks that.
version: 0.9.0-dev
appVersion: 0.9.0-dev
kubeVersion: ">=1.30.0-0"
home: https://github.com/flotilla-log/flotilla
