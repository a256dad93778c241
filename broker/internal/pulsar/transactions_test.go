package pulsar

import (
	"math"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Restores and recoveries advance the producer IDs by such steps.
func TestTransactionIDBelongsToOneProducer(t *testing.T) {
	for _, first := range []int64{1, producers - 1, 1<<51 + 12345} {
		producer := api.ProducerID{ID: first, Epoch: math.MaxInt16 - 1}
		id := TransactionIDOf(4095, producer)
		if got, belongs := id.Producer(first); got != producer || !belongs || id.Number > math.MaxInt64 {
			t.Fatalf("%v of %v belongs to %v: %v", id, producer, got, belongs)
		}
		for _, step := range []int64{1, 1 << 8, 1 << 32, 1 << 36, 1 << 40} {
			for n := range int64(1000) {
				later := first + (n+1)*step
				if _, belongs := id.Producer(later); belongs {
					t.Fatalf("%v of producer %d also belongs to producer %d", id, first, later)
				}
			}
		}
	}
}
