// Package anyrecord generates the records that any producer can write, for the tests of readers' conversions.
package anyrecord

import (
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

var names = []string{
	"", "a", "b", "é", "a b", "a:b", "a\nb", "a\\b", "\x00", "\xff", ".a", "a.", "AWS.a", "Amazon.a", "googa", "GOOGa",
	strings.Repeat("n", 255), strings.Repeat("n", 257), "content-length", "destination",
	record.DueHeader, record.PriorityHeader, record.DedupHeader, api.DelayHeader, api.DeadHeaders + "queue",
	api.DeadHeaders + "deliveries", api.ShareDeadHeaders + "topic",
	properties.KeyHeader, properties.ContentTypeHeader, properties.CorrelationIDHeader, properties.ReplyToHeader,
	properties.MessageIDHeader, properties.TypeHeader, properties.RoutingKeyHeader, record.ExpiresHeader,
	properties.TraceHeader, properties.OmittedHeader, properties.BodyEncodingHeader, properties.ReplyToTopicHeader,
	properties.AMQPEnvelope, properties.AMQPJMS, properties.AMQPEscape + "a", properties.MQTTContentType,
	properties.MQTTCorrelationData, properties.MQTTResponseTopic, properties.MQTTExpiry, properties.MQTTEscape + "a",
	"mqtt-client-id", "mqtt-payload-format", properties.SQSMessageID, properties.SQSTrace, "sqs:type:a", "sqs:type:b",
	properties.PubSubTrace, "pulsar:metadata", "pulsar:event-time", properties.PulsarEscape + "a",
}

var texts = []string{
	"", "1", "-1", "text", "a/b", "#", "topic://a.*", "two words", "é", "a:b\\c\r\n", "\x00", "\x7f", "\uffff", "\xff\xfe",
	"Number", "Binary", "String.\x00", "sixteen letters.", properties.Base64Body, strconv.Itoa(math.MaxInt64),
	"00-5759e988bd862e3fe1be46a994272793-53995c3f42cd8ad8-01",
	strings.Repeat("v", 129), strings.Repeat("v", 256), strings.Repeat("\xff", 800), strings.Repeat("v", 1025),
}

var longText = strings.Repeat(":", 1<<16)

// Each checks n records. If the test fails, it stops and logs the seed.
func Each(t *testing.T, n int, check func(r *record.Record)) {
	t.Helper()
	seed := rand.Uint64()
	defer func() {
		if t.Failed() {
			t.Logf("seed %d", seed)
		}
	}()
	rng := rand.New(rand.NewPCG(seed, 0))
	for i := 0; i < n && !t.Failed(); i++ {
		check(draw(rng))
	}
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func value(rng *rand.Rand) []byte {
	switch n := rng.IntN(100); {
	case n == 0:
		return []byte(longText)
	case n < 10:
		return nil
	}
	return []byte(pick(rng, texts...))
}

func draw(rng *rand.Rand) *record.Record {
	r := &record.Record{Key: value(rng), Value: value(rng), Timestamp: pick[int64](rng, -1, 0, 1e12, math.MaxInt64)}
	if rng.IntN(3) == 0 {
		text := func() string { return pick(rng, texts...) }
		m := mq.Message{Exchange: text(), RoutingKey: text(), Properties: mq.Properties{
			ContentType: text(), CorrelationID: text(), ReplyTo: text(), MessageID: text(), Type: text(),
		}}
		r.Headers = m.RecordHeaders()
	}
	for range rng.IntN(16) {
		r.Headers = append(r.Headers, record.HeaderField{Key: pick(rng, names...), Value: value(rng)})
	}
	if rng.IntN(50) == 0 {
		for i := range pick(rng, 11, 101, 1100) {
			r.Headers = append(r.Headers, record.HeaderField{Key: "h" + strconv.Itoa(i), Value: []byte("v")})
		}
	}
	return r
}
