# Three brokers on one machine, each with a volume of its own. The first start makes certificates for them, and one for
# their administrator.
#
#   docker compose up --build --wait --wait-timeout 300
#   docker compose exec broker-1 /flotilla cluster status
#
# From this machine, with a flotilla built here:
#
#   docker compose cp broker-1:/etc/flotilla/client-admin flotilla-admin
#   flotilla --tls-dir flotilla-admin cluster status
#
#   docker compose up -d                   # brings back a broker that was stopped, and leaves the others alone
#   docker compose down                    # add --volumes to remove the data and the certificates as well
#
# Broker 1 publishes every protocol with TLS, on the ports below. Each further broker adds 10.
#
# A fourth broker: scripts/deploy/compose/broker-4.yml.
#
# Brokers find one another by service name. Clients are told "localhost" and the published port, so that they work from
# this machine, and from no other. For more machines, see docs/operating/security.md: there the key of the certificate
# authority stays away from the brokers.

x-broker: &broker
  # broker-1 builds the image for all.
  image: flotilla:local
  pull_policy: never
  command: [broker]
  restart: unless-stopped
  stop_grace_period: 30s
  networks: [flotilla]
  depends_on:
    certs: {condition: service_completed_successfully}
  # The broker itself answers whether it serves; FLOTILLA_BROKERS below is its own address.
  # 'up --wait' gives up at the first unhealthy container. A broker that still waits for the others must not count as
  # one: it is starting, however long that takes.
  healthcheck:
    test: ["CMD", "/flotilla", "health", "--timeout", "4s"]
    interval: 5s
    timeout: 5s
    start_period: 24h
    retries: 12

x-environment: &environment
  FLOTILLA_BROKER_BOOTSTRAP_EXPECT: "3"
  # For 'docker compose exec'.
  FLOTILLA_TLS_DIR: /etc/flotilla/client-admin
  FLOTILLA_BROKER_JOIN: broker-1:7072,broker-2:7072,broker-3:7072

services:
  certs:
    image: flotilla:local
    pull_policy: never
    # What is there stays. All have "localhost" besides.
    command: [certs, cluster, --dir, /var/lib/flotilla, broker-1, broker-2, broker-3]
    volumes: ["certs:/var/lib/flotilla"]
    network_mode: none
    healthcheck: {disable: true}

  broker-1:
    <<: *broker
    build: .
    hostname: broker-1
    environment:
      <<: *environment
      FLOTILLA_BROKER_ID: "1"
      FLOTILLA_BROKER_TLS_DIR: /etc/flotilla/broker-1
      FLOTILLA_BROKER_ADVERTISE_HOST: broker-1
      FLOTILLA_BROKER_GRPC_ADDR: ":7070"
      FLOTILLA_BROKER_ADVERTISE_GRPC_ADDR: localhost:7070
      FLOTILLA_BROKER_KAFKA_ADDR: ":9092"
      FLOTILLA_BROKER_ADVERTISE_KAFKA_ADDR: localhost:9092
      FLOTILLA_BROKER_METRICS_ADDR: ":7074"
      FLOTILLA_BROKER_SQS_ADDR: ":7075"
      FLOTILLA_BROKER_PUBSUB_ADDR: ":7076"
      FLOTILLA_BROKER_AMQP_ADDR: ":5671"
      FLOTILLA_BROKER_RABBITMQ_HTTP_ADDR: ":15671"
      FLOTILLA_BROKER_REGISTRY_ADDR: ":8081"
      FLOTILLA_BROKER_HTTP_ADDR: ":8082"
      FLOTILLA_BROKER_MQTT_ADDR: ":8883"
      FLOTILLA_BROKER_STOMP_ADDR: ":61612"
      FLOTILLA_BROKER_OPENWIRE_ADDR: ":61617"
      FLOTILLA_BROKER_KINESIS_ADDR: ":4567"
      FLOTILLA_BROKER_PULSAR_ADDR: ":6651"
      FLOTILLA_BROKER_ADVERTISE_PULSAR_ADDR: localhost:6651
      FLOTILLA_BROKER_PULSAR_HTTP_ADDR: ":8443"
      FLOTILLA_BROKER_ICEBERG_ADDR: ":8181"
      FLOTILLA_BROKERS: 127.0.0.1:7070
    ports:
      - "127.0.0.1:7070:7070"
      - "127.0.0.1:9092:9092"
      - "127.0.0.1:7074:7074"
      - "127.0.0.1:7075:7075"
      - "127.0.0.1:7076:7076"
      - "127.0.0.1:5671:5671"
      - "127.0.0.1:15671:15671"
      - "127.0.0.1:8081:8081"
      - "127.0.0.1:8082:8082"
      - "127.0.0.1:8883:8883"
      - "127.0.0.1:61612:61612"
      - "127.0.0.1:61617:61617"
      - "127.0.0.1:4567:4567"
      - "127.0.0.1:6651:6651"
      - "127.0.0.1:8443:8443"
      - "127.0.0.1:8181:8181"
    volumes: ["data-1:/var/lib/flotilla", "certs:/etc/flotilla:ro"]

  broker-2:
    <<: *broker
    hostname: broker-2
    environment:
      <<: *environment
      FLOTILLA_BROKER_ID: "2"
      FLOTILLA_BROKER_TLS_DIR: /etc/flotilla/broker-2
      FLOTILLA_BROKER_ADVERTISE_HOST: broker-2
      FLOTILLA_BROKER_GRPC_ADDR: ":7080"
      FLOTILLA_BROKER_ADVERTISE_GRPC_ADDR: localhost:7080
      FLOTILLA_BROKER_KAFKA_ADDR: ":9102"
      FLOTILLA_BROKER_ADVERTISE_KAFKA_ADDR: localhost:9102
      FLOTILLA_BROKER_METRICS_ADDR: ":7084"
      FLOTILLA_BROKER_SQS_ADDR: ":7085"
      FLOTILLA_BROKER_PUBSUB_ADDR: ":7086"
      FLOTILLA_BROKER_AMQP_ADDR: ":5681"
      FLOTILLA_BROKER_RABBITMQ_HTTP_ADDR: ":15681"
      FLOTILLA_BROKER_REGISTRY_ADDR: ":8091"
      FLOTILLA_BROKER_HTTP_ADDR: ":8092"
      FLOTILLA_BROKER_MQTT_ADDR: ":8893"
      FLOTILLA_BROKER_STOMP_ADDR: ":61622"
      FLOTILLA_BROKER_OPENWIRE_ADDR: ":61627"
      FLOTILLA_BROKER_KINESIS_ADDR: ":4577"
      FLOTILLA_BROKER_PULSAR_ADDR: ":6661"
      FLOTILLA_BROKER_ADVERTISE_PULSAR_ADDR: localhost:6661
      FLOTILLA_BROKER_PULSAR_HTTP_ADDR: ":8453"
      FLOTILLA_BROKER_ICEBERG_ADDR: ":8191"
      FLOTILLA_BROKERS: 127.0.0.1:7080
    ports:
      - "127.0.0.1:7080:7080"
      - "127.0.0.1:9102:9102"
      - "127.0.0.1:7084:7084"
      - "127.0.0.1:7085:7085"
      - "127.0.0.1:7086:7086"
      - "127.0.0.1:5681:5681"
      - "127.0.0.1:15681:15681"
      - "127.0.0.1:8091:8091"
      - "127.0.0.1:8092:8092"
      - "127.0.0.1:8893:8893"
      - "127.0.0.1:61622:61622"
      - "127.0.0.1:61627:61627"
      - "127.0.0.1:4577:4577"
      - "127.0.0.1:6661:6661"
      - "127.0.0.1:8453:8453"
      - "127.0.0.1:8191:8191"
    volumes: ["data-2:/var/lib/flotilla", "certs:/etc/flotilla:ro"]

  broker-3:
    <<: *broker
    hostname: broker-3
    environment:
      <<: *environment
      FLOTILLA_BROKER_ID: "3"
      FLOTILLA_BROKER_TLS_DIR: /etc/flotilla/broker-3
      FLOTILLA_BROKER_ADVERTISE_HOST: broker-3
      FLOTILLA_BROKER_GRPC_ADDR: ":7090"
      FLOTILLA_BROKER_ADVERTISE_GRPC_ADDR: localhost:7090
      FLOTILLA_BROKER_KAFKA_ADDR: ":9112"
      FLOTILLA_BROKER_ADVERTISE_KAFKA_ADDR: localhost:9112
      FLOTILLA_BROKER_METRICS_ADDR: ":7094"
      FLOTILLA_BROKER_SQS_ADDR: ":7095"
      FLOTILLA_BROKER_PUBSUB_ADDR: ":7096"
      FLOTILLA_BROKER_AMQP_ADDR: ":5691"
      FLOTILLA_BROKER_RABBITMQ_HTTP_ADDR: ":15691"
      FLOTILLA_BROKER_REGISTRY_ADDR: ":8101"
      FLOTILLA_BROKER_HTTP_ADDR: ":8102"
      FLOTILLA_BROKER_MQTT_ADDR: ":8903"
      FLOTILLA_BROKER_STOMP_ADDR: ":61632"
      FLOTILLA_BROKER_OPENWIRE_ADDR: ":61637"
      FLOTILLA_BROKER_KINESIS_ADDR: ":4587"
      FLOTILLA_BROKER_PULSAR_ADDR: ":6671"
      FLOTILLA_BROKER_ADVERTISE_PULSAR_ADDR: localhost:6671
      FLOTILLA_BROKER_PULSAR_HTTP_ADDR: ":8463"
      FLOTILLA_BROKER_ICEBERG_ADDR: ":8201"
      FLOTILLA_BROKERS: 127.0.0.1:7090
    ports:
      - "127.0.0.1:7090:7090"
      - "127.0.0.1:9112:9112"
      - "127.0.0.1:7094:7094"
      - "127.0.0.1:7095:7095"
      - "127.0.0.1:7096:7096"
      - "127.0.0.1:5691:5691"
      - "127.0.0.1:15691:15691"
      - "127.0.0.1:8101:8101"
      - "127.0.0.1:8102:8102"
      - "127.0.0.1:8903:8903"
      - "127.0.0.1:61632:61632"
      - "127.0.0.1:61637:61637"
      - "127.0.0.1:4587:4587"
      - "127.0.0.1:6671:6671"
      - "127.0.0.1:8463:8463"
      - "127.0.0.1:8201:8201"
    volumes: ["data-3:/var/lib/flotilla", "certs:/etc/flotilla:ro"]

networks:
  flotilla:

volumes:
  certs:
  data-1:
  data-2:
  data-3:
