package delivery

import (
	"context"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

const lock = time.Minute

// endless is a queue that always has messages of 10 bytes, and their client. Its response is a number of messages.
type endless struct {
	api.Broker
	throttle  time.Duration
	noMemory  int // how many reservations fail
	sendErr   error
	onReceive func()
	outcomes  map[byte]error // by offset

	mu         sync.Mutex
	next, sent int
	settled    [api.SettleReturn + 1]int
}

func message(offset, bytes int) api.Delivery {
	return api.Delivery{Token: api.MessageToken{byte(offset)}, Until: time.Now().Add(lock),
		Record: record.Record{Offset: record.Offset(offset), Value: make([]byte, bytes)}}
}

func offsetOf(d *api.Delivery) int { return int(d.Offset) }

func (q *endless) Throttled(api.Usage) time.Duration { return q.throttle }
func (q *endless) Await(context.Context, int) error  { return nil }

func (q *endless) Reserve(context.Context, int) bool {
	q.noMemory--
	return q.noMemory < 0
}

func (q *endless) ReceiveMessages(_ context.Context, req api.ReceiveRequest) (list []api.Delivery, _ error) {
	for ; len(list) < req.Max && (req.MaxBytes == 0 || 10*len(list) < req.MaxBytes); q.next++ {
		list = append(list, message(q.next, 10))
	}
	if q.onReceive != nil {
		q.onReceive()
	}
	return list, nil
}

func (q *endless) SettleMessages(_ context.Context, _ api.QueueRef, list []api.Settlement) (out []error, _ error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, s := range list {
		q.settled[s.Verb]++
		out = append(out, q.outcomes[s.Token[0]])
	}
	return out, nil
}

func (q *endless) consumer() Consumer[int] {
	return Consumer[int]{Broker: q, Memory: q, Encode: func(list []api.Delivery) int { return len(list) },
		Request: func() (api.ReceiveRequest, error) { return api.ReceiveRequest{Max: 5}, nil }}
}

func (q *endless) push(ctx context.Context, credit Credit) error {
	return q.consumer().Push(ctx, credit, func(n int) error {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.sent += n
		return q.sendErr
	})
}

// expect advances the virtual clock, and checks the total of sent messages.
func (q *endless) expect(t *testing.T, after time.Duration, sent int) {
	t.Helper()
	<-time.After(after)
	synctest.Wait()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.sent != sent {
		t.Fatalf("%d messages were sent, want %d", q.sent, sent)
	}
}

func TestGrantsAndQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, credit := &endless{throttle: time.Second}, NewGrants()
		go func() { _ = q.push(t.Context(), credit) }()
		credit.Grant(-3)
		q.expect(t, time.Hour, 0)
		credit.Grant(7)
		q.expect(t, time.Second, 5)
		q.expect(t, time.Hour, 7)
		credit.Grant(math.MaxInt)
		credit.Grant(math.MaxInt)
		q.expect(t, time.Second, 12)
	})
}

func TestWindowCredit(t *testing.T) {
	for _, opts := range []WindowOptions[int]{{MaxMessages: 3}, {MaxBytes: 25}} {
		synctest.Test(t, func(t *testing.T) {
			opts.Key, opts.Index = offsetOf, NewIndex[int]()
			q := &endless{}
			go func() { _ = q.push(t.Context(), NewWindow(opts)) }()
			q.expect(t, 0, 3)
			opts.Index.Settled(0, api.Settlement{Verb: api.SettleAccept})
			opts.Index.Settled(0, api.Settlement{Verb: api.SettleAccept})
			opts.Index.Settled(1, api.Settlement{Verb: api.SettleExtend, Lock: time.Hour})
			q.expect(t, 0, 4)
			q.expect(t, lock, 6) // two locks expire
		})
	}
}

func TestSettleExtendsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &endless{outcomes: map[byte]error{
			0: api.Errorf(api.CodeLockLost, "lost"), 1: api.Errorf(api.CodeRequestTimedOut, "retriable")}}
		w := NewWindow(WindowOptions[int]{Key: offsetOf, MaxMessages: 3})
		go func() { _ = q.push(t.Context(), w) }()
		q.expect(t, lock/2, 3)
		keys := []int{0, 1, 2}
		var list []api.Settlement
		for _, key := range keys {
			list = append(list, api.Settlement{Token: api.MessageToken{byte(key)}, Verb: api.SettleExtend, Lock: lock})
		}
		if _, err := w.Settle(t.Context(), q, api.QueueRef{}, keys, list); err != nil {
			t.Fatal(err)
		}
		q.expect(t, 0, 4)        // message 0 is lost
		q.expect(t, lock*3/4, 5) // message 1 has expired, and message 2 has not
	})
}

func TestDrainAndRequeue(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	q, w := &endless{onReceive: cancel}, NewWindow(WindowOptions[int]{Key: offsetOf})
	if err := q.push(ctx, w); !errors.Is(err, context.Canceled) || q.sent != 5 {
		t.Fatalf("%d of 5 received messages were sent: %v", q.sent, err)
	}
	w.Settled(2, api.Settlement{Verb: api.SettleAccept})
	Requeue(t.Context(), q, api.QueueRef{}, w.Close())
	if n := q.settled[api.SettleRelease]; n != 4 {
		t.Errorf("%d messages were requeued, want 4", n)
	}
}

func TestUnsentMessagesAreReturned(t *testing.T) {
	q, w := &endless{noMemory: 1, sendErr: io.EOF}, NewWindow(WindowOptions[int]{Key: offsetOf})
	if err := q.push(t.Context(), w); !errors.Is(err, io.EOF) || q.settled[api.SettleReturn] != 10 || w.Len() != 0 {
		t.Errorf("Push: %v, settled %v, %d in the window", err, q.settled, w.Len())
	}
	q = &endless{noMemory: 2}
	if n, err := q.consumer().Pull(t.Context()); n != 5 || err != nil || q.settled[api.SettleReturn] != 10 {
		t.Errorf("Pull: %d messages, %v, settled %v", n, err, q.settled)
	}
}

// TestAccounting checks that random use of windows without limits keeps them bounded and in agreement with their index.
func TestAccounting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(1, 1))
		opts := WindowOptions[int]{Key: offsetOf, Index: NewIndex[int](), KeepExpired: 10}
		windows := []*Window[int]{NewWindow(opts), NewWindow(opts)}
		for step := range 2000 {
			<-time.After(lock / 10)
			windows[rng.IntN(2)].Spend([]api.Delivery{message(step+rng.IntN(5), rng.IntN(100))})
			windows[rng.IntN(2)].Settled(step-rng.IntN(5), api.Settlement{Verb: api.SettleVerb(1 + rng.IntN(5)), Lock: lock})
			for _, w := range windows {
				bytes := 0
				for _, m := range w.messages {
					bytes += m.bytes
				}
				if bytes != w.bytes || w.Len() > 50 {
					t.Fatalf("step %d: %d messages of %d bytes count as %d bytes", step, w.Len(), bytes, w.bytes)
				}
			}
			if n := windows[0].Len() + windows[1].Len(); n != len(opts.Index.windows) {
				t.Fatalf("step %d: %d messages, but %d in the index", step, n, len(opts.Index.windows))
			}
		}
	})
}

// TestIndexForgets: a client that wants any number of messages, and acknowledges them elsewhere or never, costs no more
// memory the longer its stream lasts.
func TestIndexForgets(t *testing.T) {
	h := NewIndex[int]()
	w := NewWindow(WindowOptions[int]{Key: offsetOf, Index: h})
	most := 0
	for i := range 20_000 {
		w.Spend([]api.Delivery{{Record: record.Record{Offset: record.Offset(i)}, Until: time.Unix(0, 0)}})
		most = max(most, len(h.windows), len(w.messages))
	}
	if most > 2*api.MaxReceive {
		t.Errorf("%d messages are remembered whose locks have ended", most)
	}
	w.Close()
	if len(h.windows) > 0 {
		t.Errorf("%d are remembered after the stream", len(h.windows))
	}
}

// crowded is a queue on a limited server. It notes how many bytes the last receive could read.
type crowded struct {
	endless
	deliveries *server.Deliveries
	allowed    int
}

func (q *crowded) Deliveries() *server.Deliveries { return q.deliveries }

func (q *crowded) ReceiveMessages(ctx context.Context, req api.ReceiveRequest) ([]api.Delivery, error) {
	gate := memlimit.GateOf(ctx)
	gate.Enter(ctx, 0)
	q.allowed = memlimit.Shrink(gate, receiveBytes)
	return q.endless.ReceiveMessages(ctx, req)
}

func TestOnlyStreamsShrinkBesideManyReceives(t *testing.T) {
	q := &crowded{deliveries: server.NewServer(server.Config{Plan: memlimit.For(1 << 30)}).Deliveries}
	for range 50 {
		ctx, other := q.deliveries.Begin(t.Context(), 0)
		other.Enter(ctx, 0)
	}
	c := q.consumer()
	c.Broker, c.Memory = q, q
	if _, err := c.Pull(t.Context()); err != nil || q.allowed != receiveBytes {
		t.Errorf("a pull has read %d bytes: %v", q.allowed, err)
	}
	credit := NewGrants()
	credit.Grant(1)
	if err := c.Push(t.Context(), credit, func(int) error { return io.EOF }); err != io.EOF || q.allowed >= receiveBytes {
		t.Errorf("a stream has read %d bytes: %v", q.allowed, err)
	}
}

// Memory counts the response, so nothing else may keep the contents of its messages while the client is slow.
func TestWaitingSendKeepsNoContents(t *testing.T) {
	q, credit := &endless{}, NewGrants()
	credit.Grant(1)
	var value weak.Pointer[byte]
	c := q.consumer()
	c.Encode = func(list []api.Delivery) int {
		list[0].Value = make([]byte, 1<<20)
		value = weak.Make(&list[0].Value[0])
		return len(list)
	}
	_ = c.Push(t.Context(), credit, func(int) error {
		runtime.GC()
		if value.Value() != nil {
			t.Error("the message is still in memory")
		}
		return errors.New("the client has left")
	})
	if returned := q.settled[api.SettleReturn]; returned != 1 {
		t.Errorf("%d messages were returned, want 1", returned)
	}
}
