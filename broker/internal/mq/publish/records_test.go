package publish

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestStoredPrioritiesKeepTheirOrder(t *testing.T) {
	for most := int64(1); most <= 255; most++ {
		for p := int64(1); p <= 255; p++ {
			lower, got := storedPriority(p-1, most), storedPriority(p, most)
			distinct := p <= most && (p <= 16 || p == most || most <= record.PriorityMax)
			if got < lower || got > record.PriorityMax || distinct && got == lower || p > most && got != lower {
				t.Fatalf("priority %d of %d is stored as %d, the one below as %d", p, most, got, lower)
			}
		}
	}
}

func TestTextHeadersNeedTheirLevel(t *testing.T) {
	m, to := &mq.Message{Exchange: "e", RoutingKey: "k"}, mq.Destination{Queue: &mq.Queue{}}
	for level, want := range map[feature.Level]string{feature.MessageProperties - 1: "", feature.MessageProperties: "k"} {
		r := Record(m, to, 0, level)
		if got, _ := r.Header("flotilla-routing-key"); string(got) != want {
			t.Errorf("level %d: %q", level, r.Headers)
		}
	}
}
