package commit

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
)

// withSlowBroker runs a test on the empty table of two partitions. Broker 1 then converts at once, but its answers take
// this long, and become err unless that is nil.
func withSlowBroker(t *testing.T, delay time.Duration, err error, test func(*world)) {
	inWorld(t, 2, func(w *world) {
		w.src.Settings.Mode = settings.Raw
		w.start()
		w.set(func() {
			w.onConvert = func(broker int32, call resultCall) (*convert.Result, error) {
				result, callErr := call()
				if broker != 1 {
					return result, callErr
				}
				select {
				case <-time.After(delay):
				case <-w.Context().Done():
				}
				if err != nil {
					return nil, err
				}
				return result, callErr
			}
		})
		test(w)
	})
}

func TestAnUnresponsiveBrokerDoesNotDelayTheOthers(t *testing.T) {
	withSlowBroker(t, callMax, context.DeadlineExceeded, func(w *world) {
		w.logs[1].Produce(0, "y")
		// Only the first commit waits for broker 1.
		w.logs[0].Produce(0, "x")
		w.pass(interval + interval/2)
		w.expectHealthy(1, 0)
		want := []string{"0/0 x"}
		for i := 1; i < 40; i++ {
			w.logs[0].Produce(0, "x")
			want = append(want, fmt.Sprintf("0/%d x", i))
			w.pass(interval)
			if p := w.published(); p.Next[0] != record.Offset(i+1) {
				w.Fatalf("after %d intervals, the progress is %+v", i, p)
			}
			if time.Duration(i)*interval > callMax {
				w.expectProblem("converting on broker 1")
			}
		}
		w.set(func() { w.onConvert = nil })
		w.pass(2 * callMax)
		w.expectRows(append(want, "1/0 y")...)
		w.expectHealthy(40, 1)
	})
}

func TestALateAnswerIsCommittedByALaterRound(t *testing.T) {
	withSlowBroker(t, 4*interval, nil, func(w *world) {
		w.logs[0].Produce(0, "x")
		w.logs[1].Produce(0, "y")
		w.pass(2 * interval)
		w.expectRows("0/0 x")
		w.pass(5 * interval)
		w.expectRows("0/0 x", "1/0 y")
		w.expectHealthy(1, 1)
	})
}

func TestALateAnswerIsNotCommittedIfItIsOutdated(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*world)
		want      string
	}{
		"another committer has passed it": {func(w *world) { w.start()() }, "1/0 y"},
		"the partition has moved":         {func(w *world) { w.set(func() { w.src.Leaders[1] = 0 }) }, "1/0 y"},
		"a recovery has lost its record": {func(w *world) {
			w.set(func() { w.waiting = true })
			w.pass(2 * pollEvery)
			log := w.logs[1].Copy(0, -1)
			log.Produce(0, "z")
			w.set(func() { w.logs[1], w.waiting = log, false })
		}, "1/0 z"},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowBroker(t, 6*interval, nil, func(w *world) {
				w.logs[1].Produce(0, "y")
				w.pass(interval + interval/2 + time.Second)
				w.expectRows()
				w.set(func() { w.onConvert = nil })
				c.meanwhile(w)
				w.pass(2 * interval)
				w.expectRows(c.want)
				w.pass(10 * interval)
				w.expectRows(c.want)
				w.expectHealthy(0, 1)
			})
		})
	}
}

// hangingCluster has a leader that does not say whether it is idle.
type hangingCluster struct{ *world }

func (hangingCluster) Idle(ctx context.Context, _ []record.Offset) bool {
	<-ctx.Done()
	return false
}

func TestTheCheckForIdlenessDelaysARoundOnlyBriefly(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.cfg.Cluster = hangingCluster{w}
		w.start()
		w.logs[0].Produce(0, "a=0")
		w.pass(interval + idleMax)
		w.expectHealthy(1)
	})
}
