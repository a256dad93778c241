package mq

import (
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
