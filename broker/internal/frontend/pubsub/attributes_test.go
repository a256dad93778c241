package pubsub

import (
	"fmt"
	"maps"
	"testing"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/anyrecord"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestAnyRecordCanBePublishedAgain(t *testing.T) {
	anyrecord.Each(t, 2000, func(r *record.Record) {
		m := fromDelivery(&api.Delivery{Record: *r}).GetMessage()
		if _, err := proto.Marshal(m); err != nil {
			t.Error(err)
		}
		if len(m.Attributes) > attributesMax { // the attributes of dead letters do not count
			delete(m.Attributes, deadAttributes[deadHeaders+"deliveries"])
			delete(m.Attributes, api.ShareDeadHeaders+"topic")
		}
		if _, err := toMessage(m); err != nil {
			t.Error(err)
		}
	})
}

func TestOwnAttributesAreUnchanged(t *testing.T) {
	sent := map[string]string{"content-type": "a/b", "flotilla-type": "", "flotilla-expires": "1",
		"mqtt-content-type": "c/d", "mqtt-expiry": "60", "sqs:queue": "x", "pulsar:tenant": "y",
		"googclient_traceparent": "00-5759e988bd862e3fe1be46a994272793-53995c3f42cd8ad8-01"}
	for i := 0; len(sent) < attributesMax; i++ {
		sent[fmt.Sprint(i)] = "v"
	}
	m, err := toMessage(&pb.PubsubMessage{Attributes: sent})
	if err != nil {
		t.Fatal(err)
	}
	got := fromDelivery(&api.Delivery{Record: record.Record{Headers: m.Headers}}).GetMessage().GetAttributes()
	if !maps.Equal(got, sent) {
		t.Errorf("got %v", got)
	}
}

func TestAttributesOfOtherProtocols(t *testing.T) {
	got := fromDelivery(&api.Delivery{Record: record.Record{Headers: []record.HeaderField{
		{Key: "mqtt-correlation-data", Value: []byte{0xff}}, {Key: "pulsar:metadata"}, {Key: "google"},
	}}}).GetMessage().GetAttributes()
	if !maps.Equal(got, map[string]string{"flotilla-correlation-id": "/w==", "flotilla-omitted": "1"}) {
		t.Errorf("got %v", got)
	}
}
