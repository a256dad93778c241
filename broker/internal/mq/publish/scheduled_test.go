package publish

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/route"
)

func TestDueMessageWaitsForTheSchemaRegistry(t *testing.T) {
	failures := map[string]error{
		"invalid":   api.Errorf(api.CodeInvalidRecord, "it does not match"),
		"unchecked": api.Errorf(api.CodeCoordinatorNotAvailable, "the schema registry is unavailable"),
	}
	s := &Service{cfg: Config{Validate: func(_ context.Context, d mq.Destination, _ *mq.Message) error {
		return failures[d.Queue.Topic]
	}}}
	var log strings.Builder
	s.cfg.Route = new(route.Router)
	s.cfg.Route.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
	stuck := map[address]bool{}
	var to []mq.Destination
	for _, topic := range []string{"invalid", "valid", "unchecked"} {
		to = append(to, mq.Destination{Queue: &mq.Queue{Topic: topic}})
	}
	if got, err := s.prepareDue(t.Context(), new(mq.Message), to[:2], stuck); err != nil || len(got) != 1 {
		t.Errorf("with a refusal: %d copies, %v", len(got), err)
	}
	if !strings.Contains(log.String(), "topic=invalid") {
		t.Error("the drop was not logged")
	}
	got, err := s.prepareDue(t.Context(), new(mq.Message), to, stuck)
	if !errors.Is(err, failures["unchecked"]) || !errors.Is(err, mq.ErrNoRoute) || len(got) != 0 {
		t.Errorf("without the registry: %d copies, %v", len(got), err)
	}
}

func TestDueMessageOutlastsACancelledSwitchover(t *testing.T) {
	refused := []error{nil, api.Errorf(api.CodePolicyViolation, "the partition is read-only")}
	var r readOnlyRefusal
	for _, step := range []struct {
		at                  time.Duration
		switchingOver, want bool
	}{
		{0, false, true}, // the target is the first to become read-only
		{time.Hour, true, true},
		{time.Hour + time.Second, false, true}, // it is the last to become writable
		{time.Hour + readOnlyWait, false, false},
	} {
		if got := r.mayPass(refused, step.switchingOver, time.Unix(1, 0).Add(step.at)); got != step.want {
			t.Errorf("after %v: %t", step.at, got)
		}
	}
}

func TestOnlyMessagesForAStuckTargetWait(t *testing.T) {
	to := []mq.Destination{{Queue: &mq.Queue{Topic: "stuck"}}, {Queue: &mq.Queue{Topic: "healthy"}}}
	c := &collector{
		letters: []letter{{Destination: to[0]}, {Destination: to[1]}},
		stored:  make([]atomic.Bool, 2), errs: make([]error, 2),
	}
	c.Stored(1, nil)
	s := new(Service)
	s.releases.Store(new(time.Now().Add(-stuckAfter)), c)
	for i, want := range []error{mq.ErrNoRoute, nil} {
		if _, err := s.prepareDue(t.Context(), new(mq.Message), to[i:i+1], s.stuckTargets()); !errors.Is(err, want) {
			t.Errorf("%s: %v", to[i].Queue.Topic, err)
		}
	}
}
