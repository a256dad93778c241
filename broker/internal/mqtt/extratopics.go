package mqtt

import (
	"bytes"
	"strings"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// headerExtraTopics lists further topic names by which subscriptions match a record, with a zero byte between them.
// They come from AMQP's headers CC and BCC. It needs feature.ExtraRoutingKeys.
const headerExtraTopics = properties.MQTTExtraTopics

// MaxExtraTopics limits those names.
const MaxExtraTopics = 100

// ExtraTopicsHeader returns the header that stores the names.
func ExtraTopicsHeader(names []string) record.HeaderField {
	return record.HeaderField{Key: headerExtraTopics, Value: []byte(strings.Join(names, "\x00"))}
}

// ExtraTopics returns the names that a record of a topic lists. Any producer can write them.
func ExtraTopics(r *record.Record, topic string) [][]byte {
	value, ok := r.Header(headerExtraTopics)
	if !ok || Copied(r, topic) {
		return nil
	}
	names := bytes.SplitN(value, []byte{0}, MaxExtraTopics+1)
	return names[:min(len(names), MaxExtraTopics)]
}
