package publish

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// toTopics is a directory in which each delayed message reaches amq.topic.
type toTopics struct{ mq.Directory }

func (toTopics) Resume(context.Context, mq.Name, *mq.Message) ([]mq.Destination, mq.Passage, error) {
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
