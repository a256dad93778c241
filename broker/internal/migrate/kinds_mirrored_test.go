package migrate_test

import (
	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// mirroredKinds are written in another cluster, and arrive through a mirror.
var mirroredKinds = []kind{
	{name: "queue", write: writeQueue, check: checkQueue},
	{name: "cursors", write: writeCursors, check: checkCursors},
	{name: "stream", write: writeStream, check: checkStream},
	{name: "namespaces", write: writeNamespaces, check: checkNamespaces},
	{name: "routing", write: writeRouting, check: checkRouting},
	{name: "mqtt", write: writeMirroredMQTT, check: checkMirroredMQTT},
}

// writeMirrored leaves a promoted link that has run every copier.
func writeMirrored(s *session, name string) {
	source := brokertest.Start(s.T, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		for _, protocol := range laterProtocols {
			ok(s, cfg.SetOption(protocol+"-addr", "127.0.0.1:0"))
		}
	}})
	from := connectTo(s.T, source)
	from.eventually("the feature level", func() bool {
		return source.Broker(1).Metadata(nil).Level >= feature.MirroredState
	})
	for _, k := range mirroredKinds {
		k.write(from, name+"-"+k.name)
	}
	try(s.admin.CreateMirror(s.ctx, client.MirrorSpec{Name: name, Topics: ".*" + name + ".*",
		Options: client.MirrorOptions{Quotas: true}, Source: client.MirrorSource{Brokers: []string{from.at.kafka}}})).must(s)
	try(s.admin.PromoteMirror(s.ctx, name, client.PromoteOptions{})).must(s)
}

func checkMirrored(s *session, name string) {
	m := try(s.admin.MirrorStatus(s.ctx, name)).must(s)[0]
	equal(s, "the link", []any{m.State, m.Options}, []any{"promoted", client.MirrorOptions{Quotas: true}})
	for _, k := range mirroredKinds {
		k.check(s, name+"-"+k.name)
	}
}

// writeMirroredMQTT leaves a retained message that is in flight to a subscriber.
func writeMirroredMQTT(s *session, name string) {
	s.createTopic(name, settings{"mqtt.filters": name + "/#"})
	reader := s.mqttDevice(name+"-reader", false).subscribe(name+"/+", 1)
	s.mqttLogin(packet.Login{Version: packet.V311, CleanStart: true, ClientID: name}, false).publishRetained(name + "/a")
	equal(s, "the delivery", reader.next().Topic, name+"/a")
}

func checkMirroredMQTT(s *session, name string) {
	equal(s, "the repeated delivery", s.mqttDevice(name+"-reader", true).next().Topic, name+"/a")
	late := s.mqttLogin(packet.Login{Version: packet.V311, CleanStart: true, ClientID: name}, false)
	equal(s, "the retain flag", late.subscribe(name+"/#", 0).next().Retain, true)
}
