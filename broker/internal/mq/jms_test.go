package mq

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func sampleJMS() *Message {
	return &Message{Body: []byte("body"), JMS: &JMS{
		Timestamp: 1, Due: 2, Expires: 3, GroupSequence: -1, Group: "a", Origin: "b", MessageID: "c", CorrelationID: "d",
		Type: "e", Opaque: []byte("f"),
	}}
}

func TestJMSAsStored(t *testing.T) {
	const stored = "000000000000000100000000000000020000000000000003ffffffff" +
		"000000016100000001620000000163000000016400000001650000000166"
	want := sampleJMS()
	r := &record.Record{Value: want.Body, Headers: want.RecordHeaders()}
	if b, _ := r.Header("amqp:jms"); hex.EncodeToString(b) != stored {
		t.Errorf("stored as %x", b)
	}
	if got := FromRecord(Name{}, r); !reflect.DeepEqual(got, want) {
		t.Errorf("read back %+v", got)
	}
}

func FuzzJMS(f *testing.F) {
	f.Add(sampleJMS().JMS.appendTo(nil))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, in []byte) {
		headers := append(new(Message).RecordHeaders(), record.HeaderField{Key: jmsHeader, Value: in})
		want := FromRecord(Name{}, &record.Record{Value: []byte("body"), Headers: headers})
		if got, _, err := ParseMessage(AppendMessage(nil, want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v changed to %+v: %v", want, got, err)
		}
	})
}

func TestIdentifiers(t *testing.T) {
	foreign := &Message{Properties: Properties{
		DeliveryMode: Persistent, Timestamp: 7, Type: "t", CorrelationID: "c", UserID: "u",
		Headers: Table{"n": uint8(1), "bytes": []byte("x")},
	}}
	for text, m := range map[string]*Message{
		"JMSPriority = 4 AND JMSDeliveryMode = 'PERSISTENT' AND JMSTimestamp = 7000 AND JMSType = 't'":      foreign,
		"JMSCorrelationID = 'c' AND JMSMessageID IS NULL AND JMSXUserID = 'u' AND n = 1 AND bytes IS NULL":  foreign,
		"JMSPriority = 0 AND JMSDeliveryMode = 'NON_PERSISTENT' AND JMSTimestamp = 1 AND JMSExpiration = 3": sampleJMS(),
		"JMSXGroupID = 'a' AND JMSXGroupSeq = -1 AND JMSMessageID = 'c' AND JMSDeliveryTime = 2":            sampleJMS(),
	} {
		if s, err := ParseSelector(text); err != nil || !s.Matches(m.Identifier) {
			t.Errorf("%s does not match: %v", text, err)
		}
	}
}
