package dispatch

import (
	"errors"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
)

func TestDoubtsAreBoundedAndCharged(t *testing.T) {
	var count, bytes int64
	d := &doubts{arose: make(chan struct{}, 1), charge: func(n, size int64) { count, bytes = count+n, bytes+size }}
	transaction, other := pulsar.Transaction{User: "user"}, api.ProducerID{ID: 2}
	for epoch := range int16(doubtsMax) {
		producer := api.ProducerID{ID: 1, Epoch: epoch}
		if err := d.admit(producer, doubtsMax); err != nil {
			t.Fatal(err)
		}
		d.add(producer, transaction)
		if err := d.admit(producer, doubtsMax); !errors.Is(err, errInDoubt) {
			t.Fatalf("a transaction in doubt gets %v", err)
		}
	}
	if count != doubtsMax || bytes != doubtsMax*sizeOfDoubt(transaction) || len(d.arose) != 1 {
		t.Fatalf("%d transactions are charged with %d bytes, and %d signals wait", count, bytes, len(d.arose))
	}
	if err := d.admit(other, doubtsMax); api.CodeOf(err) != api.CodePolicyViolation {
		t.Fatalf("at the limit, another transaction gets %v", err)
	}
	left := d.forget([]api.ProducerID{{ID: 1}, other})
	if err := d.admit(other, doubtsMax); err != nil || !left {
		t.Fatalf("below the limit, another transaction gets %v; some are left: %v", err, left)
	}
	d.close()
	d.add(other, transaction)
	if count != 0 || bytes != 0 {
		t.Fatalf("after the term, %d transactions are charged with %d bytes", count, bytes)
	}
}
