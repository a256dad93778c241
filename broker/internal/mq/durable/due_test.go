package durable

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/record"
)

func dueAt(times ...int64) (due []queue.Dead) {
	for i, ms := range times {
		headers := []record.HeaderField{record.Expires(time.UnixMilli(ms))}
		due = append(due, queue.Dead{Record: record.Record{Offset: record.Offset(i), Headers: headers}})
	}
	return due
}

func TestOverdueMessagesLeaveInDueOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var order []record.Offset
		errs := newReleaser().release(dueAt(30, 10, 10), func(chunk []queue.Dead) []error {
			for _, d := range chunk {
				order = append(order, d.Record.Offset)
			}
			return []error{nil, nil, queue.ErrUnfit}
		})
		if !slices.Equal(order, []record.Offset{1, 2, 0}) || !slices.Equal(errs, []error{queue.ErrUnfit, nil, nil}) {
			t.Errorf("the order is %v, and the outcomes are %v", order, errs)
		}
	})
}

func TestStuckMessageNeitherBlocksNorRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, due, recovered, published := newReleaser(), dueAt(1, 2), make(chan struct{}), 0
		publish := func(chunk []queue.Dead) []error {
			if chunk[0].Record.Offset == 0 {
				<-recovered
			}
			published += len(chunk)
			return make([]error, len(chunk))
		}
		r.release(due[:1], publish)
		if errs := r.release(due, publish); !errors.Is(errs[0], queue.ErrUnfit) || errs[1] != nil {
			t.Errorf("while one is stuck: %v", errs)
		}
		close(recovered)
		synctest.Wait()
		if errs := r.release(due[:1], publish); errs[0] != nil || published != 2 || len(r.outcomes) > 0 {
			t.Errorf("afterwards: %v, %d published, %d remembered", errs, published, len(r.outcomes))
		}
	})
}
