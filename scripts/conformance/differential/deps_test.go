package differential

import (
	_ "github.com/Azure/go-amqp"
	_ "github.com/apache/pulsar-client-go/pulsar"
	_ "github.com/eclipse/paho.golang/paho"
	_ "github.com/eclipse/paho.mqtt.golang"
	_ "github.com/flotilla-log/flotilla/scripts/ports"
	_ "github.com/rabbitmq/amqp091-go"
	_ "github.com/twmb/franz-go/pkg/kadm"
)
