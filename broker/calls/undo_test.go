package calls

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/transport"
)

// framedPeers lose answers that do not fit into a frame.
type framedPeers struct{ slowPeers }

func (p *framedPeers) Call(ctx context.Context, to raft.ServerAddress, m transport.Method, b []byte) ([]byte, error) {
	out, err := p.slowPeers.Call(ctx, to, m, b)
	if len(out) > 64<<20 {
		return nil, transport.ErrTooLarge
	}
	return out, err
}

// newLender answers with 1 MiB, after as long as the question says. lent counts the answers that were not undone.
func newLender(t *testing.T) (b *Batches[time.Duration, []byte], lent *atomic.Int64) {
	m := Method[time.Duration, []byte]{Number: lengths.Number, Request: Int[time.Duration], Response: Bytes}
	b, lent = NewBatches(m, &framedPeers{slowPeers{peers: *newPeers()}}, time.Second), new(atomic.Int64)
	t.Cleanup(b.Close)
	b.SetUndo(func(time.Duration, []byte) { lent.Add(-1) })
	large := make([]byte, 1<<20)
	b.Handle(func(_ context.Context, d time.Duration) ([]byte, error) {
		time.Sleep(d) // of synctest's clock
		lent.Add(1)
		return large, nil
	})
	return b, lent
}

// TestLargeAnswers: all callers get their answers, although these do not fit into one frame.
func TestLargeAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, lent := newLender(t)
		var wg sync.WaitGroup
		for range 70 {
			wg.Go(func() {
				if _, err := b.Call(t.Context(), "1", trip); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		if wg.Wait(); lent.Load() != 70 {
			t.Errorf("%d answers count, for 70 questions", lent.Load())
		}
	})
}

// TestLateAnswers: an answer is undone if the time of its caller is up, or that of its batch.
func TestLateAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, lent := newLender(t)
		for _, c := range []struct{ waits, takes time.Duration }{{trip, 10 * trip}, {time.Hour, time.Minute}} {
			ctx, cancel := context.WithTimeout(t.Context(), c.waits)
			_, err := b.Call(ctx, "1", c.takes)
			cancel()
			if time.Sleep(time.Hour); err == nil || lent.Load() != 0 {
				t.Errorf("%+v: %d answers count, %v", c, lent.Load(), err)
			}
		}
	})
}

// TestSlowUndo: a handler returns when its call ends, although an answer cannot be undone for the time being. A broker
// that closes its transport waits for the handlers.
func TestSlowUndo(t *testing.T) {
	for name, questions := range map[string]int{"late": 1, "without room": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, lent := newLender(t)
				possible := make(chan struct{})
				b.SetUndo(func(time.Duration, []byte) { <-possible; lent.Add(-1) })
				b.Handle(func(ctx context.Context, _ time.Duration) ([]byte, error) {
					if lent.Add(1); questions == 1 {
						<-ctx.Done()
					}
					return make([]byte, answerBytes*2/3), nil
				})
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				defer time.AfterFunc(time.Minute, func() { close(possible) }).Stop()
				began, wait := time.Now(), time.Duration(0)
				asked := slices.Repeat([][]byte{encode(&wait, b.method.Request)}, questions)
				_, err := batch(b.method.Number).Call(ctx, b.peers, "1", asked)
				if err == nil || time.Since(began) > time.Second {
					t.Errorf("the call ended after %v: %v", time.Since(began), err)
				}
				if b.Close(); lent.Load() != 0 {
					t.Errorf("%d answers count", lent.Load())
				}
			})
		})
	}
}
