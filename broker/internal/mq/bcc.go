package mq

import "github.com/flotilla-log/flotilla/proto/record"

// MaxExtraKeys limits the routing keys in each of the headers CC and BCC.
const MaxExtraKeys = 1000

// bccHeader is the record header that holds Message.BCC, as short strings. It needs feature.ExtraRoutingKeys.
//
// Any producer can write it, as it can write CC. Neither counts beside a dead-letter key, and a dead-letter route
// without a key needs the permission for all keys.
const bccHeader = "amqp:bcc"

// AppendBCC adds Message.BCC to the headers of a record in a queue. Kafka's consumers see all headers, so it does that
// only if the keys can route a dead letter of the queue.
func (m *Message) AppendBCC(headers []record.HeaderField, q *Queue) []record.HeaderField {
	if len(m.BCC) == 0 || q.Settings.DeadLetterExchange == nil || q.Settings.DeadLetterKey != nil {
		return headers
	}
	var value []byte
	for _, key := range m.BCC {
		value = AppendShort(value, key)
	}
	return append(headers, record.HeaderField{Key: bccHeader, Value: value})
}

// storedBCC returns nil unless the record has a valid bccHeader.
func storedBCC(r *record.Record) (keys []string) {
	value, _ := r.Header(bccHeader)
	for reader := (Reader{Rest: value}); len(reader.Rest) > 0; {
		keys = append(keys, reader.Short())
		if reader.Err != nil || len(keys) > MaxExtraKeys {
			return nil
		}
	}
	return keys
}

func keysSize(keys []string) (size int) {
	const stringBytes = 16
	for _, key := range keys {
		size += stringBytes + len(key)
	}
	return size
}
