package queues

import (
	"encoding/binary"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// DeliveryOf returns the message that a token stands for, and the number of its delivery. ok is false for a malformed
// token.
func DeliveryOf(t api.MessageToken) (partition int32, offset record.Offset, turn uint16, ok bool) {
	if len(t) != api.MessageTokenBytes {
		return 0, 0, 0, false
	}
	return partitionOfToken(t), record.Offset(binary.BigEndian.Uint64(t)), binary.BigEndian.Uint16(t[12:]), true
}

// MatchDeadLetter returns a function that recognizes the dead letter of a subscription's message, and returns its
// reason. With the original record, which may be nil, it also tells the message from one of an earlier topic with the
// same name.
func MatchDeadLetter(
	from api.TopicPartition, offset record.Offset, subscription string, original *record.Record,
) func(*record.Record) (reason string, ok bool) {
	topic, group := tenancy.Local(from.Topic), tenancy.Local(subscription)
	partition, at := strconv.Itoa(int(from.Partition)), strconv.FormatInt(int64(offset), 10)
	own := [][2]string{{headerOffset, at}, {headerPartition, partition}, {headerQueue, api.OriginalTopic(topic)},
		{headerSubscription, group}}
	if original != nil {
		sent := strconv.FormatInt(original.Timestamp, 10)
		if earlier, ok := original.Header(headerSent); ok {
			sent = string(earlier)
		}
		own = append(own, [2]string{headerSent, sent})
	}
	const share = api.ShareDeadHeaders
	shared := [][2]string{{share + "offset", at}, {share + "partition", partition}, {share + "topic", topic},
		{share + "group", group}}
	return func(r *record.Record) (string, bool) {
		switch {
		case hasHeaders(r, own):
			reason, _ := r.Header(headerReason)
			return string(reason), true
		case hasHeaders(r, shared):
			reason, _ := r.Header(share + "message")
			return string(reason), true
		}
		return "", false
	}
}

// hasHeaders takes a missing header for an empty one.
func hasHeaders(r *record.Record, pairs [][2]string) bool {
	for _, pair := range pairs {
		if value, _ := r.Header(pair[0]); string(value) != pair[1] {
			return false
		}
	}
	return true
}
