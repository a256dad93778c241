# A fourth broker for the cluster of docker-compose.yml, as an example of how a cluster grows.
# From the top of the repository, with the three others up:
#
#   export COMPOSE_FILE=docker-compose.yml:scripts/deploy/compose/broker-4.yml
#   docker compose up -d --wait
#   docker compose exec broker-4 /flotilla cluster rebalance      # gives it a share of what is there
#
# To take it away again:
#
#   docker compose exec broker-1 /flotilla cluster decommission 4 --wait
#   docker compose rm --stop broker-4                             # its volume, data-4, is not needed any more then
#
# It differs from the others in its number, ports and volume. It has no FLOTILLA_BROKER_BOOTSTRAP_EXPECT, since it
# joins a cluster and never begins one.

services:
  certs:
    command: [certs, cluster, --dir, /var/lib/flotilla, broker-1, broker-2, broker-3, broker-4]

  broker-4:
    image: flotilla:local
    pull_policy: never
    command: [broker]
    restart: unless-stopped
    stop_grace_period: 30s
    hostname: broker-4
    networks: [flotilla]
    depends_on:
      certs: {condition: service_completed_successfully}
    healthcheck:
      test: ["CMD", "/flotilla", "health", "--timeout", "4s"]
      interval: 5s
      timeout: 5s
      start_period: 24h
      retries: 12
    environment:
      FLOTILLA_BROKER_ID: "4"
      FLOTILLA_BROKER_TLS_DIR: /etc/flotilla/broker-4
      FLOTILLA_TLS_DIR: /etc/flotilla/client-admin
      FLOTILLA_BROKER_JOIN: broker-1:7072,broker-2:7072,broker-3:7072
      FLOTILLA_BROKER_ADVERTISE_HOST: broker-4
      FLOTILLA_BROKER_GRPC_ADDR: ":7100"
      FLOTILLA_BROKER_ADVERTISE_GRPC_ADDR: localhost:7100
      FLOTILLA_BROKER_KAFKA_ADDR: ":9122"
      FLOTILLA_BROKER_ADVERTISE_KAFKA_ADDR: localhost:9122
      FLOTILLA_BROKER_METRICS_ADDR: ":7104"
      FLOTILLA_BROKER_SQS_ADDR: ":7105"
      FLOTILLA_BROKER_PUBSUB_ADDR: ":7106"
      FLOTILLA_BROKER_AMQP_ADDR: ":5701"
      FLOTILLA_BROKER_RABBITMQ_HTTP_ADDR: ":15701"
      FLOTILLA_BROKER_REGISTRY_ADDR: ":8111"
      FLOTILLA_BROKER_HTTP_ADDR: ":8112"
      FLOTILLA_BROKER_MQTT_ADDR: ":8913"
      FLOTILLA_BROKER_STOMP_ADDR: ":61642"
      FLOTILLA_BROKER_OPENWIRE_ADDR: ":61647"
      FLOTILLA_BROKER_KINESIS_ADDR: ":4597"
      FLOTILLA_BROKER_PULSAR_ADDR: ":6681"
      FLOTILLA_BROKER_ADVERTISE_PULSAR_ADDR: localhost:6681
      FLOTILLA_BROKER_PULSAR_HTTP_ADDR: ":8473"
      FLOTILLA_BROKER_ICEBERG_ADDR: ":8211"
      FLOTILLA_BROKERS: 127.0.0.1:7100
    ports:
      - "127.0.0.1:7100:7100"
      - "127.0.0.1:9122:9122"
      - "127.0.0.1:7104:7104"
      - "127.0.0.1:7105:7105"
      - "127.0.0.1:7106:7106"
      - "127.0.0.1:5701:5701"
      - "127.0.0.1:15701:15701"
      - "127.0.0.1:8111:8111"
      - "127.0.0.1:8112:8112"
      - "127.0.0.1:8913:8913"
      - "127.0.0.1:61642:61642"
      - "127.0.0.1:61647:61647"
      - "127.0.0.1:4597:4597"
      - "127.0.0.1:6681:6681"
      - "127.0.0.1:8473:8473"
      - "127.0.0.1:8211:8211"
    volumes: ["data-4:/var/lib/flotilla", "certs:/etc/flotilla:ro"]

volumes:
  data-4:
