package stomp

import (
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// streamOptions reads RabbitMQ's headers for streams from a SUBSCRIBE. It returns nil for a subscription that expects
// an ordinary queue: one that has none of these headers, and not RabbitMQ's prefetch-count either.
func streamOptions(f *frame) (*mq.StreamOptions, error) {
	arguments := mq.Table{mq.StreamUnfilteredArgument: f.flag(mq.StreamUnfilteredArgument)}
	if text, ok := f.headers[mq.StreamOffsetHeader]; ok {
		arguments[mq.StreamOffsetHeader] = streamOffset(text)
	}
	if text, ok := f.headers[mq.StreamPartitionHeader]; ok {
		arguments[mq.StreamPartitionHeader] = integerOrText(text)
	}
	if text, ok := f.headers[mq.StreamFilterArgument]; ok {
		var values []any
		for value := range strings.SplitSeq(text, ",") {
			values = append(values, value)
		}
		arguments[mq.StreamFilterArgument] = values
	}
	if len(arguments) == 1 && f.headers["prefetch-count"] == "" && f.headers["x-queue-type"] != mq.StreamType {
		return nil, nil
	}
	return mq.ParseStreamOptions(arguments)
}

// streamOffset converts the forms offset=N and timestamp=SECONDS. The others are the same as in AMQP.
func streamOffset(text string) any {
	kind, number, _ := strings.Cut(text, "=")
	switch n, err := strconv.ParseUint(number, 10, 63); {
	case err == nil && kind == "offset":
		return int64(n)
	case err == nil && kind == "timestamp":
		return mq.Timestamp(n)
	}
	return text
}
