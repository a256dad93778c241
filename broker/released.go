package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

// Broker embeds these interfaces because their methods were released. They take no more methods: front ends reach the
// operations of modules through ops.Invoke.
type (
	keysAPI interface {
		ReadKey(context.Context, keys.ReadRequest) (keys.Page, error)
		AppendKey(context.Context, keys.AppendRequest) (keys.Appended, error)
	}
	schemasAPI interface {
		RegisterSchema(context.Context, schemas.RegisterRequest) (schemas.Version, error)
		LookupSchema(context.Context, schemas.LookupRequest) (schemas.Version, error)
		CheckSchema(context.Context, schemas.CheckRequest) ([]string, error)
		GetSchema(context.Context, schemas.IDRequest) (schemas.Found, error)
		GetSchemaVersion(context.Context, schemas.VersionRequest) (schemas.Version, error)
		SchemaReferrers(context.Context, schemas.VersionRequest) ([]schemas.Version, error)
		ListSubjects(context.Context, schemas.ListRequest) ([]string, error)
		ListSchemas(context.Context, schemas.ListRequest) ([]schemas.Version, error)
		DeleteSchemas(context.Context, schemas.DeleteRequest) ([]int32, error)
		SchemaConfig(context.Context, schemas.ConfigRequest) (schemas.Configs, error)
		AlterSchemaConfig(context.Context, schemas.AlterConfigRequest) (schemas.Configs, error)
		ExportSchemas(context.Context, schemas.ExportRequest) (schemas.Export, error)
	}
	mqttAPI interface {
		ConnectMQTT(context.Context, mqtt.ConnectRequest) (mqtt.Session, error)
		AdmitMQTT(context.Context, mqtt.Traffic) (mqtt.Traffic, error)
	}
	pulsarAPI interface {
		SubscribePulsar(context.Context, pulsar.SubscribeRequest) (pulsar.Consumer, error)
		ConsumePulsar(context.Context, pulsar.Use) (pulsar.Traffic, error)
		ProducePulsar(context.Context, api.TopicPartition) (pulsar.Leader, error)
		AlterPulsarSubscription(context.Context, pulsar.AlterRequest) (struct{}, error)
		DescribePulsarTopic(context.Context, api.TopicPartition) (pulsar.Stats, error)
	}
	streamsAPI interface {
		DescribeStream(context.Context, shard.DescribeRequest) (shard.Stream, error)
		AlterStream(context.Context, shard.AlterRequest) (struct{}, error)
	}
)

// bindReleased connects the released methods to the modules. It names the modules' own interfaces, so that a change
// of a released method does not compile.
func (b *Broker) bindReleased() {
	b.keysAPI = operationsOf[keys.Operations](b)
	b.schemasAPI = operationsOf[interface {
		schemas.Registry
		schemas.Exporter
	}](b)
	b.mqttAPI = operationsOf[mqtt.Operations](b)
	b.pulsarAPI = operationsOf[pulsar.Operations](b)
	b.streamsAPI = operationsOf[shard.Operations](b)
}

// callMessagingSeams serves Seams.Topology and Seams.Messaging.
func (b *Broker) callMessagingSeams(operations mq.Operations, directory mq.Directory) {
	if started := b.cfg.Seams.Topology; started != nil {
		started(operations, directory)
	}
	if started := b.cfg.Seams.Messaging; started != nil {
		started(b, operations)
	}
}
