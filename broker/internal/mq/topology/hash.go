package topology

import (
	"hash/fnv"
	"math"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// hashMatcher picks one destination by weighted rendezvous hashing. The choice depends on the set of bindings and not
// on their order, so all brokers agree. All releases must agree too: do not change the hash.
type hashMatcher struct {
	bindingList
	arguments mq.Table
}

func (m *hashMatcher) narrow(w *walk) {
	var best *binding
	text := m.keyOf(w.message)
	w.steps += len(text) / bytesPerStep
	key, highest := hashOf(text), 0.0
	for _, b := range w.candidates {
		uniform := (float64(mix(key^hashOf(b.Destination))>>12) + 0.5) / (1 << 52)
		if score := float64(weightOf(b.Key)) / -math.Log(uniform); score > highest {
			best, highest = b, score
		}
	}
	w.keep(func(b *binding) bool { return b == best })
}

func (m *hashMatcher) keyOf(message *mq.Message) string {
	if header, ok := m.arguments["hash-header"].(string); ok {
		return string(mq.Text(message.Headers[header]))
	}
	switch m.arguments["hash-property"] {
	case "message_id":
		return message.MessageID
	case "correlation_id":
		return message.CorrelationID
	case "timestamp":
		return strconv.FormatUint(uint64(message.Timestamp), 10)
	}
	return message.RoutingKey
}

// weightOf returns 0 for a binding key that is not a positive integer.
func weightOf(key string) int {
	if weight, err := strconv.Atoi(key); err == nil {
		return max(weight, 0)
	}
	return 0
}

func hashOf(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s)) // never fails
	return mix(h.Sum64())
}

// mix spreads each bit of x over the result, with the constants of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
