package state

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

func TestRecoverEndsLeasesAndForgetsPacketIDs(t *testing.T) {
	s, connect := New(), &Connect{Terms: Terms{Expiry: 9}}
	publish := &Publish{To: 1, Message: &mqtt.Message{Topic: "a"}, PacketID: 7}
	do(s, one, connect)
	do(s, one, publish)
	equal(t, "a repeated publication", do(s, one, publish), Present)
	late := batchOf(s, one, &Release{7})
	for range 2 {
		var decoded Batch
		equal(t, "decoding", Decode(Encode(batchOf(s, leader, &Recover{})), &decoded), nil)
		s.Apply(&decoded)
	}
	_, accepted := s.Apply(late)
	equal(t, "a batch of the old lease", accepted, false)
	equal(t, "the session", do(s, two, connect), Present)
	equal(t, "a new publication with that packet ID", do(s, two, publish), Done)
}
