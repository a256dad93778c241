package publish

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestDueMessageWaitsForTheSchemaRegistry(t *testing.T) {
	failures := map[string]error{
		"invalid":   api.Errorf(api.CodeInvalidRecord, "it does not match"),
		"unchecked": api.Errorf(api.CodeCoordinatorNotAvailable, "the schema registry is unavailable"),
	}
	s := &Service{cfg: Config{Validate: func(_ context.Context, d mq.Destination, _ *mq.Message) error {
		return failures[d.Queue.Topic]
	}}}
	var to []mq.Destination
	for _, topic := range []string{"invalid", "valid", "unchecked"} {
		to = append(to, mq.Destination{Queue: &mq.Queue{Topic: topic}})
	}
	if got, err := s.validateDue(t.Context(), new(mq.Message), to[:2]); err != nil || len(got) != 1 {
		t.Errorf("with a refusal: %d copies, %v", len(got), err)
	}
	got, err := s.validateDue(t.Context(), new(mq.Message), to)
	if !errors.Is(err, failures["unchecked"]) || len(got) != 0 {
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
