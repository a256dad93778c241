package durable

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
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
		errs := newReleaser().release(dueAt(30, 10, 10), moves.Move{}, func(chunk []queue.Dead, _ moves.Move) []error {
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
		publish := func(chunk []queue.Dead, _ moves.Move) []error {
			if chunk[0].Record.Offset == 0 {
				<-recovered
			}
			published += len(chunk)
			return make([]error, len(chunk))
		}
		r.release(due[:1], moves.Move{}, publish)
		if errs := r.release(due, moves.Move{}, publish); !errors.Is(errs[0], queue.ErrUnfit) || errs[1] != nil {
			t.Errorf("while one is stuck: %v", errs)
		}
		close(recovered)
		synctest.Wait()
		if errs := r.release(due[:1], moves.Move{}, publish); errs[0] != nil || published != 2 || len(r.outcomes) > 0 {
			t.Errorf("afterwards: %v, %d published, %d remembered", errs, published, len(r.outcomes))
		}
	})
}

func TestTransferWaitsForSlowChunk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var removed []int
		move := moves.Move{Gate: new(moves.Gate), OnReport: func(stored []int, _ error) bool {
			removed = append(removed, stored...)
			return true
		}}
		r, due := newReleaser(), dueAt(2, 1)
		r.release(due, move, func([]queue.Dead, moves.Move) []error {
			time.Sleep(releaseWait + time.Second)
			return []error{nil, queue.ErrUnfit}
		})
		_, drained := move.Gate.Pause(t.Context(), time.Minute)
		if !drained || !slices.Equal(removed, []int{1}) {
			t.Errorf("drained: %t; removed %v", drained, removed)
		}
		r.release(due[:1], move, nil)
		if len(r.outcomes) > 0 {
			t.Errorf("%d outcomes are remembered", len(r.outcomes))
		}
	})
}
