// Package frontend is the registry of front ends.
package frontend

import (
	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/grpcapi"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/httpapi"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/iceberg"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kafka"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kinesis"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/pubsub"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/pulsarhttp"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/rabbithttp"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/registry"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/sqs"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// All lists the protocols that a broker can serve. Add new ones at the end: the order determines the ports of a
// development cluster and the fields of the ready line.
var All = []*server.Protocol{
	grpcapi.Protocol,
	kafka.Protocol,
	sqs.Protocol,
	pubsub.Protocol,
	console.Protocol,
	amqp.Protocol,
	rabbithttp.Protocol,
	registry.Protocol,
	httpapi.Protocol,
	mqtt.Protocol,
	stomp.Protocol,
	openwire.Protocol,
	kinesis.Protocol,
	pulsar.Protocol,
	pulsarhttp.Protocol,
	iceberg.Protocol,
}
