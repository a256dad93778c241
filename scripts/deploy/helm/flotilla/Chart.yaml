apiVersion: v2
name: flotilla
description: A Raft-replicated log with Kafka, SQS, Pub/Sub and gRPC listeners
type: application
version: 0.1.0
appVersion: dev
kubeVersion: ">=1.30.0-0"
home: https://github.com/flotilla-log/flotilla
