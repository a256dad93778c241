package service

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

// panickingPartition panics in each proposal.
type panickingPartition struct{}

func (panickingPartition) Name() string                                 { return "t/0" }
func (panickingPartition) Term() uint64                                 { return 1 }
func (panickingPartition) Propose(context.Context, []byte) (any, error) { panic(panics.ErrInjected) }

func (panickingPartition) Contain(f func()) error {
	if panics.Catch(f) != nil {
		return errors.New("panicked")
	}
	return nil
}

func TestPanicEndsTermAndAnswersEventsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLeadership(panickingPartition{}, func(term *Term) (*Queue[int], func()) {
			return NewQueue[int](term, QueueLimits{}, func([][]byte) []byte { return nil }), func() {}
		})
		if err := l.LeaderStart(); err != nil {
			t.Fatal(err)
		}
		defer l.LeaderStop()
		q, _ := l.Current()
		var answers []*api.Error
		if err := q.Add(nil, func(_ int, err *api.Error) { answers = append(answers, err) }); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if len(answers) != 1 || answers[0].Code != api.CodeNotCoordinator {
			t.Errorf("the answers are %v", answers)
		}
		if _, err := l.Current(); err == nil {
			t.Error("the term goes on")
		}
	})
}
