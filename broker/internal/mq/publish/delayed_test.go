package publish

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// toTopics is a directory in which each delayed message reaches amq.topic, unless its hold denies that.
type toTopics struct{ mq.Directory }

func (toTopics) Resume(_ context.Context, _ mq.Name, m *mq.Message) ([]mq.Destination, mq.Passage, error) {
	if m.Hold.DeniesTopics {
		return nil, mq.Passage{}, nil
	}
	return make([]mq.Destination, 1), mq.Passage{Reached: true}, nil
}

func TestLateBindingDoesNotBypassADenial(t *testing.T) {
	s := &Service{cfg: Config{Directory: toTopics{}}}
	for _, denied := range []bool{false, true} {
		to := mq.Destination{Queue: &mq.Queue{}, Delay: time.Second, Hold: &mq.Hold{Exchange: "x", DeniesTopics: denied}}
		stored := Record(&mq.Message{Exchange: "x"}, to, 1, feature.Newest)
		r, err := s.releaseDelayed(t.Context(), "/", mq.FromRecord(mq.Name{Name: mq.DelayQueue}, &stored))
		if err != nil || denied != (len(r.to) == 0) {
			t.Errorf("denied %t: %d queues, %v", denied, len(r.to), err)
		}
		if mq.FromRecord(mq.Name{Name: "q"}, &stored).Hold != nil {
			t.Error("a record of an ordinary queue has a hold")
		}
	}
}

func TestBCCIsStoredOnlyForDeadLetters(t *testing.T) {
	m := fromClient(&mq.Message{Properties: mq.Properties{Headers: mq.Table{"BCC": []any{"hidden"}}}})
	for i, c := range []struct {
		exchange, key *string
		level         feature.Level
		want          []string
	}{
		{new("x"), nil, feature.ExtraRoutingKeys, []string{"hidden"}},
		{new("x"), nil, feature.ExtraRoutingKeys - 1, nil},
		{new("x"), new("k"), feature.ExtraRoutingKeys, nil},
		{nil, nil, feature.ExtraRoutingKeys, nil},
	} {
		q := &mq.Queue{Settings: mq.QueueSettings{DeadLetterExchange: c.exchange, DeadLetterKey: c.key}}
		stored := Record(m, mq.Destination{Queue: q}, 1, c.level)
		if got := mq.FromRecord(q.Name, &stored); !slices.Equal(got.BCC, c.want) || len(got.Headers) > 0 {
			t.Errorf("case %d has the keys %q and the headers %v", i, got.BCC, got.Headers)
		}
	}
}

// delaying is a directory with one delayed-message exchange.
type delaying struct {
	mq.Directory
	bound []mq.Destination
}

func (*delaying) Trace(
	context.Context, string, *mq.Message, bool, []mq.Destination,
) ([]mq.Destination, mq.Passage, error) {
	return []mq.Destination{{Queue: &mq.Queue{}, Delay: time.Second, Hold: &mq.Hold{}}}, mq.Passage{Delayed: true}, nil
}

func (d *delaying) Resume(context.Context, mq.Name, *mq.Message) ([]mq.Destination, mq.Passage, error) {
	return d.bound, mq.Passage{}, nil
}

func TestKeptDeadLetterNeedsABindingBehindADelay(t *testing.T) {
	d, messages := new(delaying), []*mq.Message{{}}
	s := &Service{cfg: Config{Directory: d, Now: time.Now}}
	from := &mq.Queue{Topic: "q", Settings: mq.QueueSettings{DeadLetterExchange: new("x"), KeepDeadLetters: true}}
	each, _ := errors.AsType[mq.Outcomes](s.DeadLetter(t.Context(), from, mq.Rejected, messages, moves.Move{}))
	if len(each) != 1 || !errors.Is(each[0], mq.ErrNoRoute) {
		t.Errorf("without a binding: %v", []error(each))
	}
	d.bound = []mq.Destination{{Queue: &mq.Queue{}}}
	letters, _, err := s.routeDead(t.Context(), from, mq.Rejected, messages)
	if err != nil || len(letters) != 1 || letters[0].Hold != nil || letters[0].Delay != time.Second {
		t.Errorf("with a binding: %v, %v", letters, err)
	}
}

func TestSizeIncludesTheBatch(t *testing.T) {
	e := entry{Destination: mq.Destination{Queue: &mq.Queue{}}, message: &mq.Message{Body: make([]byte, 1024)}}
	if err := e.checkSize(1024, 1, feature.Newest); api.CodeOf(err) != api.CodeMessageTooLarge {
		t.Errorf("beyond the limit: %v", err)
	}
	if err := e.checkSize(2048, 1, feature.Newest); err != nil {
		t.Errorf("within the limit: %v", err)
	}
}
