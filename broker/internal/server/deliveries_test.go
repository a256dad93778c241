package server

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestOthersPassAUsersStalledReaders(t *testing.T) {
	for _, overHTTP := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ds := newDeliveries(8 << 20)
			receive := func(who api.Principal) bool {
				conn := new(Conn)
				ctx, d := ds.Begin(WithConn(t.Context(), conn), 0)
				if overHTTP {
					conn.user.Store(&who)
				} else {
					d.ChargeTo(who)
				}
				return d.Enter(ctx, 0)
			}
			for range 100 {
				go receive(greedy)
			}
			synctest.Wait()
			began := time.Now()
			entered := receive(neighbor)
			if waited := time.Since(began); !entered || waited > 0 {
				t.Errorf("over HTTP: %t; another tenant waited for %v, and got memory: %t", overHTTP, waited, entered)
			}
		})
	}
}

func TestADeliveryCountsForItsEncodedSize(t *testing.T) {
	ds := newDeliveries(2 << 20)
	expect := func(when string, want int64) {
		t.Helper()
		if used := ds.budget.used.Load(); used != want {
			t.Errorf("%s, %d bytes are counted, want %d", when, used, want)
		}
	}
	ctx, d := ds.BeginEncoded(t.Context(), 0)
	d.Enter(ctx, 0)
	d.Leave(0)
	expect("after an attempt without messages", 0)
	d.Enter(ctx, 0)
	d.Leave(100)
	expect("while a compressed batch is decoded", receiveBytes)
	d.Resize(3 << 20)
	expect("while the response is sent", 3<<20)
	d.Close()
	expect("at the end", 0)
}

type closeSignal chan struct{}

func (c closeSignal) Close() error {
	close(c)
	return nil
}

func TestWritesOfAReceiveShareOneTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ds := newDeliveries(2 << 20)
		ctx, slow := ds.Begin(t.Context(), 2<<20)
		slow.Enter(ctx, 0)
		slow.Leave(2 << 20)
		defer slow.Close()
		ctx, other := ds.Begin(t.Context(), 2<<20)
		go other.Enter(ctx, time.Minute)
		closed, began := make(closeSignal), time.Now()
		for range 20 {
			sent := slow.Sending(closed)
			select {
			case <-closed:
				if took, limit := time.Since(began), TransferTime(slow.held); took < limit || took > limit+time.Second {
					t.Errorf("the reader was disconnected after %v, with a limit of %v", took, limit)
				}
				return
			case <-time.After(750 * time.Millisecond):
			}
			sent()
		}
		t.Error("a slow reader keeps its memory while another waits")
	})
}

// worker is a limited server's connection that only notes its end.
type worker struct {
	net.Conn
	closed atomic.Bool
}

func (*worker) Write(b []byte) (int, error) { return len(b), nil }
func (*worker) RemoteAddr() net.Addr        { return new(net.TCPAddr) }
func (*worker) LocalAddr() net.Addr         { return new(net.TCPAddr) }

func (w *worker) Close() error {
	w.closed.Store(true)
	return nil
}

type oneClient struct {
	net.Listener
	net.Conn
}

func (l oneClient) Accept() (net.Conn, error) { return l.Conn, nil }
func (oneClient) Close() error                { return nil }

func TestAConsumerMayWorkOnAMessageWhileOthersWait(t *testing.T) {
	const messageBytes = 10 << 20
	for readBytes, want := range map[int]time.Duration{100: TransferTime(messageBytes), messageBytes: StallTimeout} {
		synctest.Test(t, func(t *testing.T) {
			s, client := shortServer(), new(worker)
			conn, err := s.Conns.Listener(oneClient{Conn: client}).Accept()
			if err == nil {
				_, err = conn.Write(make([]byte, readBytes))
			}
			if err != nil {
				t.Fatal(err)
			}
			ctx, next := s.Deliveries.Begin(t.Context(), messageBytes)
			next.Enter(ctx, 0)
			next.Leave(messageBytes)
			defer next.Sending(conn)()
			ctx, other := s.Deliveries.Begin(t.Context(), messageBytes)
			go other.Enter(ctx, time.Hour)
			time.Sleep(want - time.Second)
			early := client.closed.Load()
			time.Sleep(2 * time.Second)
			if early || !client.closed.Load() {
				t.Errorf("a consumer that has read %d bytes was not disconnected after %v", readBytes, want)
			}
		})
	}
}
