# Configuration of the Flotilla broker. Each key is a flag of 'flotilla broker --help'. Changes need a restart.
#
# As installed, this file runs a single broker without replication or authentication, for this machine only.
# For a cluster, edit it BEFORE the first start: a data directory stays with the cluster that it first belonged to.

broker:
  # Unique in the cluster, and fixed for the life of the data directory.
  id: 1

  # Any other directory also needs ReadWritePaths= in the systemd unit.
  data-dir: /var/lib/flotilla

  # The number of brokers that form a new cluster, usually 3. Use 0 to join an existing cluster.
  bootstrap-expect: 1

  # Gossip addresses of the brokers.
  #join: [10.0.0.1:7072, 10.0.0.2:7072, 10.0.0.3:7072]

  # The host at which clients and other brokers reach this broker.
  #advertise-host: 10.0.0.1

  # Rack or zone. The replicas of a partition are spread across racks.
  #rack: a

  # Certificates from 'flotilla certs cluster', readable by the user flotilla. Required beyond loopback.
  #tls-dir: /etc/flotilla/tls

  # For a cluster, delete these four lines. The broker then listens on the same ports of all interfaces.
  grpc-addr: 127.0.0.1:7070
  peer-addr: 127.0.0.1:7071
  gossip-addr: 127.0.0.1:7072
  kafka-addr: 127.0.0.1:9092

  # The other listeners are disabled by default.
  #sqs-addr: 127.0.0.1:7075
  #pubsub-addr: 127.0.0.1:7076
  #amqp-addr: 127.0.0.1:5672
  #rabbitmq-http-addr: 127.0.0.1:15672
  #registry-addr: 127.0.0.1:8081
  #http-addr: 127.0.0.1:8082
  #mqtt-addr: 127.0.0.1:1883
  #stomp-addr: 127.0.0.1:61613
  #openwire-addr: 127.0.0.1:61616
  #kinesis-addr: 127.0.0.1:4567
  #pulsar-addr: 127.0.0.1:6650
  #pulsar-http-addr: 127.0.0.1:8080
  #iceberg-addr: 127.0.0.1:8181

  # The web console and Prometheus metrics.
  #metrics-addr: 127.0.0.1:7074

  # Read the log with 'journalctl -u flotilla'.
  #log-level: info
  #log-format: text
