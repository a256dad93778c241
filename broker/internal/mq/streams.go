package mq

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// StreamType is the x-queue-type of a stream.
const StreamType = "stream"

// ageUnits are the units of RabbitMQ's x-max-age.
var ageUnits = map[byte]time.Duration{
	's': time.Second, 'm': time.Minute, 'h': time.Hour, 'D': 24 * time.Hour, 'M': 30 * 24 * time.Hour,
	'Y': 365 * 24 * time.Hour,
}

// ParseAge parses a positive number with one of the units Y, M, D, h, m and s, such as "7D". It returns milliseconds.
func ParseAge(value any) (ms int64, ok bool) {
	text, _ := value.(string)
	if text == "" {
		return 0, false
	}
	unit := ageUnits[text[len(text)-1]].Milliseconds()
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 63)
	if err != nil || n == 0 || unit == 0 || int64(n) > math.MaxInt64/unit {
		return 0, false
	}
	return int64(n) * unit, true
}

// AsQueueHint ends the error of a client that treats the topic of a stream as an ordinary queue.
func AsQueueHint(topic string) string {
	return "to read the topic as a queue, run `flotilla queue subscribe " + tenancy.Local(topic) + " NAME --as-queue`"
}

// The headers of a stream's messages. The arguments of a consumer have the first two names too.
const (
	StreamOffsetHeader    = "x-stream-offset"
	StreamPartitionHeader = "x-stream-partition" // only in a topic with several partitions
	// StreamFilterHeader is set by publishers, and compared with StreamOptions.Filter.
	StreamFilterHeader = "x-stream-filter-value"
)

// The other arguments of a stream's consumer.
const (
	StreamFilterArgument     = "x-stream-filter"
	StreamUnfilteredArgument = "x-stream-match-unfiltered"
)

// streamFiltersMax limits the values of StreamOptions.Filter.
const streamFiltersMax = 256

// StreamOptions say how a consumer reads its queue if that is a stream.
type StreamOptions struct {
	// Required refuses a queue that is no stream.
	Required bool
	// NoPrefetch says that the channel of a consumer with automatic acknowledgement has no prefetch count.
	NoPrefetch bool
	Start      StreamStart
	// At is an offset, a time in Unix ms, or an age in ms, as Start says.
	At int64
	// Partition, unless it is nil, is the only one to read.
	Partition *int32
	// Filter, unless it is nil, has the values of StreamFilterHeader that the consumer gets. With MatchUnfiltered, it
	// also gets the messages without that header.
	Filter          []string
	MatchUnfiltered bool
}

// StreamStart says where a consumer begins in each partition.
type StreamStart uint8

// The starts.
const (
	StartNext StreamStart = iota // after the last message
	StartFirst
	StartLast // at the last batch
	StartOffset
	StartTime
	StartAge
)

// ParseStreamOptions reads RabbitMQ's consumer arguments.
func ParseStreamOptions(arguments Table) (*StreamOptions, error) {
	o := &StreamOptions{MatchUnfiltered: arguments[StreamUnfilteredArgument] == true}
	invalid := func(key, expected string) error {
		return Refuse(PreconditionFailed, "invalid arg '%s': expected %s", key, expected)
	}
	if value, set := arguments[StreamOffsetHeader]; set {
		o.Required = true
		ok := o.setStart(value)
		if !ok {
			return nil, invalid(StreamOffsetHeader, "first, last, next, an offset, a timestamp or an interval such as 7D")
		}
	}
	if value, set := arguments[StreamPartitionHeader]; set {
		n, ok := Integer(value)
		if !ok || n < 0 || n > math.MaxInt32 {
			return nil, invalid(StreamPartitionHeader, "the number of a partition")
		}
		o.Partition = new(int32(n))
	}
	if value, set := arguments[StreamFilterArgument]; set {
		o.Required, o.Filter = true, filterValues(value)
		if o.Filter == nil {
			return nil, invalid(StreamFilterArgument, fmt.Sprintf("1 to %d strings of at most %d bytes", streamFiltersMax,
				MaxName))
		}
	}
	return o, nil
}

var namedStarts = map[string]StreamStart{"first": StartFirst, "last": StartLast, "next": StartNext}

func (o *StreamOptions) setStart(value any) (ok bool) {
	switch v := value.(type) {
	case Timestamp:
		o.Start, o.At, ok = StartTime, int64(min(v, math.MaxInt64/1000))*1000, true
	case string:
		o.Start, ok = namedStarts[v]
		if !ok {
			o.Start = StartAge
			o.At, ok = ParseAge(v)
		}
	default:
		o.Start = StartOffset
		o.At, ok = Integer(v)
	}
	return ok
}

// filterValues returns nil unless a value is a short string, or a list of them.
func filterValues(value any) (values []string) {
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	if len(list) > streamFiltersMax {
		return nil
	}
	for _, item := range list {
		text, ok := item.(string)
		if !ok || len(text) > MaxName {
			return nil
		}
		values = append(values, text)
	}
	return values
}
