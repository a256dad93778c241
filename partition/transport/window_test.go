package transport

import (
	"testing"
	"testing/synctest"
)

// forEachSendWindow runs a test on the windows of a data connection. Each has room for 100 bytes, and holds 10.
func forEachSendWindow(t *testing.T, test func(*testing.T, *window)) {
	tr := newFleet(t).start("1", func(c *Config) { c.MaxSendBytes = 100 })
	synctest.Test(t, func(t *testing.T) {
		c := newConn(tr, nil, nil, "2", purposeData, true)
		for _, w := range []*window{&c.out, &c.loads} {
			w.force(10)
			test(t, w)
		}
	})
}

func arrive(w *window, n int64, stop <-chan struct{}) {
	go w.enter(n, stop, nil)
	synctest.Wait()
}

func TestSmallFramesDoNotOvertakeALargeOne(t *testing.T) {
	forEachSendWindow(t, func(t *testing.T, w *window) {
		for _, n := range []int64{400, 20, 300, 30} {
			arrive(w, n, t.Context().Done())
		}
		for _, want := range []int64{10, 400, 20, 300, 30} {
			if got := w.held(); got != want {
				t.Fatalf("the window holds %d bytes, want %d", got, want)
			}
			w.leave(1, want)
			synctest.Wait()
		}
	})
}

func TestAbandonedFramesLeaveTheLine(t *testing.T) {
	forEachSendWindow(t, func(t *testing.T, w *window) {
		stop := make(chan struct{})
		arrive(w, 400, stop)
		arrive(w, 300, stop)
		arrive(w, 20, t.Context().Done())
		close(stop)
		synctest.Wait()
		if held, waiting := w.held(), w.waiting.Load(); held != 30 || waiting != 0 {
			t.Errorf("the window holds %d bytes, and %d wait", held, waiting)
		}
	})
}
