package mqtt

import (
	"reflect"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestRecordRoundTrip(t *testing.T) {
	for _, m := range []*Message{
		{QoS: 2, Retain: true, UTF8: true, Expires: true, Expiry: 7, ContentType: "c", ResponseTopic: "r",
			CorrelationData: []byte{0xff}, ClientID: "id"},
		{Properties: []Property{{"b", "1"}, {headerClientID, "forged"}, {record.DueHeader, "1"}, {headerEscape, ""}}},
	} {
		m.Topic, m.Payload, m.Time = "a/b", []byte{}, time.UnixMilli(5)
		r := m.Record()
		r.Headers = append(r.Headers, record.HeaderField{Key: "binary", Value: []byte{0xff}},
			record.HeaderField{Key: headerResponseTopic, Value: []byte("#")})
		if got := FromRecord(&r, string(r.Key)); !reflect.DeepEqual(got, m) {
			t.Errorf("got %+v, want %+v", got, m)
		}
	}
}
