package amqp

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestTransactionPaysForEachQueueOnce(t *testing.T) {
	const argumentBytes = 50_000
	var tx transaction
	for range 2 { // the queue is declared again with the same name
		q := new(mq.Queue)
		q.Arguments = mq.Table{"note": make([]byte, argumentBytes)}
		route := &mq.Route{To: []mq.Destination{{Queue: q}}}
		first := tx.charge(route)
		second := tx.charge(route)
		if first < argumentBytes || second != destinationBytes {
			t.Errorf("two messages cost %d and %d bytes", first, second)
		}
	}
}
