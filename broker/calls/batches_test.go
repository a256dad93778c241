package calls

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// slowPeers take a moment for each call, and count them.
type slowPeers struct {
	peers
	mu    sync.Mutex
	calls int
}

const trip = time.Millisecond

func (p *slowPeers) Call(
	ctx context.Context, to raft.ServerAddress, m transport.Method, payload []byte,
) ([]byte, error) {
	p.mu.Lock()
	p.calls++
	p.mu.Unlock()
	time.Sleep(trip) // of synctest's clock
	return p.peers.Call(ctx, to, m, payload)
}

func (p *slowPeers) counted() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls
}

func newSlowBatches(t *testing.T) (*slowPeers, *Batches[string, int]) {
	p := &slowPeers{peers: *newPeers()}
	b := NewBatches(lengths, p, time.Second)
	t.Cleanup(b.Close)
	b.Handle(func(ctx context.Context, s string) (int, error) {
		if s == "stuck" {
			<-ctx.Done()
			return 0, ctx.Err()
		}
		return lengthOf(ctx, s)
	})
	return p, b
}

// TestBatches: what is asked while a call is on its way travels together, and each question gets its own answer.
func TestBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b := newSlowBatches(t)
		var wg sync.WaitGroup
		for n := range 200 {
			wg.Go(func() {
				got, err := b.Call(t.Context(), "1", strings.Repeat("x", n))
				if n == 0 && (err == nil || err.Error() != "no text") || n > 0 && (got != n || err != nil) {
					t.Errorf("%d: %d, %v", n, got, err)
				}
			})
		}
		wg.Wait()
		if n := p.counted(); n > 2 {
			t.Errorf("%d calls for questions that all came at once", n)
		}
	})
}

// TestBatchesPassWhatIsStuck: a question that nobody can answer at the moment does not hold up those that come later.
func TestBatchesPassWhatIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, b := newSlowBatches(t)
		stuck := make(chan error, 1)
		go func() {
			_, err := b.Call(t.Context(), "1", "stuck")
			stuck <- err
		}()
		synctest.Wait()
		began := time.Now()
		if n, err := b.Call(t.Context(), "1", "four"); n != 4 || err != nil || time.Since(began) > patience+2*trip {
			t.Errorf("%d, %v after %s", n, err, time.Since(began))
		}
		if err := <-stuck; err == nil {
			t.Error("an answer to what has none")
		}
	})
}

func TestBatchesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, b := newSlowBatches(t)
		if _, err := b.Call(t.Context(), "1", strings.Repeat("x", waitingBytes)); err != nil {
			t.Errorf("a large question alone: %v", err)
		}
		stuck := make(chan error, 1)
		go func() {
			_, err := b.Call(t.Context(), "1", "stuck")
			stuck <- err
		}()
		synctest.Wait()
		go b.Call(t.Context(), "1", strings.Repeat("x", waitingBytes))
		synctest.Wait()
		if _, err := b.Call(t.Context(), "1", "one more"); api.CodeOf(err) != api.CodeThrottled {
			t.Errorf("more than may wait: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), trip)
		defer cancel()
		if _, err := b.Call(ctx, "2", "stuck"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a caller whose time is up: %v", err)
		}
		b.Close()
		if err := <-stuck; err == nil {
			t.Error("an answer after the end")
		}
		if _, err := b.Call(t.Context(), "1", "four"); !errors.Is(err, transport.ErrClosed) {
			t.Errorf("after the end: %v", err)
		}
	})
}

// silentPeers answer no call.
type silentPeers struct{ Peers }

func (silentPeers) Call(ctx context.Context, _ raft.ServerAddress, _ transport.Method, _ []byte) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// Questions stay in flight when their callers give up. They count until their call ends.
func TestBytesInFlightAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBatches(lengths, silentPeers{}, time.Minute)
		defer b.Close()
		large := strings.Repeat("x", pendingBytes/8-100)
		throttled := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := b.Call(ctx, "1", large)
			return api.CodeOf(err) == api.CodeThrottled
		}
		for i := range 9 {
			if got := throttled(); got != (i == 8) {
				t.Errorf("question %d: throttled: %t", i, got)
			}
		}
		time.Sleep(time.Minute) // virtual time
		if throttled() {
			t.Error("throttled after all calls have ended")
		}
	})
}
