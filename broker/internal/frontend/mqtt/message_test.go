package mqtt

import (
	"testing"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/anyrecord"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestAnyRecordCanBePublishedAgain(t *testing.T) {
	anyrecord.Each(t, 1000, func(r *record.Record) {
		var sent, got packet.Packet
		toPacket(&sent, &mqtt.Delivery{Message: mqtt.FromRecord(r, "topic")})
		if err := got.Decode(sent.Append(nil, packet.V5), packet.V5); err != nil {
			t.Fatal(err)
		}
		if err := checkText(&got); err != nil {
			t.Error(err)
		}
		if toMessage(&got).UTF8 && !utf8.Valid(got.Payload) {
			t.Error("the payload is marked as UTF-8, and is not")
		}
	})
}
