package idempotent

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport"
)

func coded(code api.Code, cause error) error { return &api.Error{Code: code, Cause: cause} }

func TestDoubt(t *testing.T) {
	for _, c := range []struct {
		err  error
		want Doubt
	}{
		{nil, false},
		{coded(api.CodeNotLeader, nil), false},
		{coded(api.CodeMessageTooLarge, nil), false},
		{coded(api.CodeLeaderNotAvailable, transport.ErrUnreachable), false},
		{coded(api.CodeLeaderNotAvailable, fmt.Errorf("silent: %w", transport.ErrConnLost)), true},
		{coded(api.CodeShuttingDown, transport.ErrClosed), true},
		{coded(api.CodeRequestTimedOut, context.Canceled), true},
		{coded(api.CodeStorageError, nil), true},
		{errors.New("no code"), true},
	} {
		var d Doubt
		d.Note(c.err)
		d.Note(coded(api.CodeNotLeader, nil)) // a later refusal changes nothing
		if d != c.want {
			t.Errorf("in doubt after %#v: %v", c.err, d)
		}
	}
}

type counter int64

func (c *counter) InitProducer(context.Context) (api.ProducerID, error) {
	*c++
	return api.ProducerID{ID: int64(*c)}, nil
}

func TestNumbers(t *testing.T) {
	var ids counter
	var p Producer
	expect := func(when string, id int64, epoch int16, sequence int32) {
		t.Helper()
		if err := p.Init(t.Context(), &ids); err != nil {
			t.Fatal(err)
		}
		if p.ID() != (api.ProducerID{ID: OwnID(id), Epoch: epoch}) || p.Sequence() != sequence {
			t.Fatalf("%s: producer %+v at sequence number %d", when, p.ID(), p.Sequence())
		}
	}
	expect("at first", 1, 0, 0)
	p.Advance(3)
	p.Resync(coded(api.CodeOutOfOrderSequence, nil), true)
	p.Resync(coded(api.CodeProducerFenced, nil), true)
	expect("with a batch in doubt", 1, 0, 3)
	p.Resync(coded(api.CodeOutOfOrderSequence, nil), false)
	expect("after the partition has forgotten it", 1, 1, 0)
	p.Resync(coded(api.CodeProducerFenced, nil), false)
	expect("after it was fenced", 2, 0, 0)
	for range math.MaxInt16 - 1 {
		p.Restart()
	}
	expect("in its last epoch", 2, math.MaxInt16-1, 0)
	p.Restart()
	expect("after its last epoch", 3, 0, 0)
}
