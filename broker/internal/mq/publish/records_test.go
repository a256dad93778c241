package publish

import (
	"testing"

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
