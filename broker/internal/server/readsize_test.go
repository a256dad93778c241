package server

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
)

const readTime = 50 * time.Millisecond

// readSlowly has clients read a backlog at the same time. None takes its response, which is in base64.
func readSlowly(t *testing.T, ds *Deliveries, clients, messageBytes int) (conns []closeSignal) {
	var wg sync.WaitGroup
	for range clients {
		conn := make(closeSignal)
		conns = append(conns, conn)
		wg.Go(func() {
			ctx, d := ds.BeginEncoded(t.Context(), 0)
			d.ChargeTo(greedy)
			d.AllowShrinking()
			entered := d.Enter(ctx, time.Minute)
			if !entered {
				t.Error("a client has got no memory")
			}
			time.Sleep(readTime)
			read := int64(max(d.Shrink(receiveBytes), messageBytes))
			d.Leave(read)
			d.Resize(read * 4 / 3)
			sent := d.Sending(conn)
			go func() {
				select {
				case <-conn:
				case <-ctx.Done():
				}
				sent()
				d.Close()
			}()
		})
	}
	wg.Wait()
	return conns
}

func countClosed(conns []closeSignal) (n int) {
	for _, conn := range conns {
		select {
		case <-conn:
			n++
		default:
		}
	}
	return n
}

func TestManySlowReadersStayAndDelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ds := newDeliveries(memlimit.For(512 << 20).Deliveries)
		conns := readSlowly(t, ds, 100, 1000)
		time.Sleep(time.Minute)
		readSlowly(t, ds, 150, 1000) // these wait for one another's reads
		if n := countClosed(conns); n > 0 {
			t.Errorf("%d slow clients were disconnected", n)
		}
		for who, wantShrunk := range map[api.Principal]bool{greedy: true, neighbor: false} {
			ctx, d := ds.Begin(t.Context(), 0)
			d.ChargeTo(who)
			d.AllowShrinking()
			began := time.Now()
			d.Enter(ctx, 0)
			if time.Since(began) > 0 || d.Shrunk() != wantShrunk {
				t.Errorf("%s has waited for %v, and may read %d bytes", who.Name, time.Since(began), d.allowed)
			}
			d.Close()
		}
	})
}

func TestUnreadMessagesThatFillThePoolAreEvicted(t *testing.T) {
	ds := newDeliveries(32 << 20)
	synctest.Test(t, func(t *testing.T) {
		if n := countClosed(readSlowly(t, ds, 50, receiveBytes)); n == 0 {
			t.Error("no client was disconnected")
		}
	})
	if b := ds.budget; b.used.Load() != 0 || b.expected.Load() != 0 || b.unread.Load() != 0 {
		t.Errorf("%d bytes remain used, %d expected and %d unread", b.used.Load(), b.expected.Load(), b.unread.Load())
	}
}

func TestReadsShrinkAsTheNextPoolFills(t *testing.T) {
	ds, responses := newDeliveries(32<<20), NewBudget(32<<20)
	ds.Feed(responses)
	ctx, d := ds.Begin(t.Context(), 0)
	d.AllowShrinking()
	for _, want := range []int{receiveBytes, 48 << 10, readBytesMin, readBytesMin} {
		d.Enter(ctx, 0)
		if got := d.Shrink(receiveBytes); got != want {
			t.Errorf("beside %d bytes, a read has %d, want %d", responses.used.Load(), got, want)
		}
		responses.Overdraw(8 << 20)
	}
}

func TestFreeMemoryDoesNotDelayShrinking(t *testing.T) {
	s := shortServer()
	s.Plan.Total.SetUncounted(0, 0)
	b := s.Deliveries.budget
	b.Overdraw(b.size / fullShare)
	if got := b.ReadSize(receiveBytes); got == receiveBytes {
		t.Errorf("a read has its full size beside %d unread bytes", b.used.Load())
	}
}
