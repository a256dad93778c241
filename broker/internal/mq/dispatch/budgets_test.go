package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/route"
)

const taskBytes = 10_000

// worker returns a consumer whose proxy has no home.
func worker(d *Dispatcher) *consumer {
	return &consumer{p: &proxy{d: d}, window: d.firstWindow(), phase: consuming}
}

// fillWindow delivers as a home does, and returns the number of messages that the proxy has accepted.
func (c *consumer) fillWindow() (n int) {
	for ; c.unwritten.Size+c.unreported < c.window; n++ {
		if len(c.charge([]mq.Delivery{{Size: taskBytes}})) == 0 {
			break
		}
	}
	return n
}

// read has the client read messages, with a pause before each window. It returns the number of windows.
func (c *consumer) read(messages int, pause time.Duration) (rounds int) {
	for ; messages > 0; rounds++ {
		messages -= c.fillWindow()
		time.Sleep(pause)
		c.written(c.unwritten.Size)
	}
	return rounds
}

func TestBusyWorkersDoNotSlowAFastConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		alone := 0
		for _, workers := range []int{0, 40, 1000} {
			d := &Dispatcher{route: new(route.Router), limits: limitsFor(1 << 30)}
			for range workers {
				busy := worker(d)
				busy.read(40, 0) // its sockets buffer these
				busy.fillWindow()
			}
			if held := d.unwritten.fast.Load(); held != 0 {
				t.Fatalf("%d busy workers hold %d bytes of the second budget", workers, held)
			}
			fast := worker(d)
			fast.read(2000, time.Millisecond)
			rounds := fast.read(20_000, slowWrite+time.Millisecond) // which is prompt for a large window
			if workers == 0 {
				alone = rounds
			} else if rounds > alone+alone/10 {
				t.Errorf("beside %d busy workers, a consumer needs %d windows instead of %d", workers, rounds, alone)
			}
		}
	})
}

func TestConsumersThatStallOrSlowDownStayWithinBothBudgets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers = 100
		d := &Dispatcher{route: new(route.Router), limits: limitsFor(1 << 30)}
		var all []*consumer
		for range workers {
			c := worker(d)
			c.read(2000, 0)
			c.fillWindow()
			all = append(all, c)
		}
		if used := d.unwritten.used(); used > 2*d.limits.unwritten+workers*2*windowMin || d.unwritten.fast.Load() == 0 {
			t.Errorf("they hold %d bytes, and %d in the second budget", used, d.unwritten.fast.Load())
		}
		for _, c := range all {
			c.read(1, 10*slowWrite)
			c.fillWindow()
		}
		if held := d.unwritten.fast.Load(); held != 0 {
			t.Errorf("slow consumers hold %d bytes of the second budget", held)
		}
		for _, c := range all {
			c.discharge(c.unwritten.Size)
		}
		if used := d.unwritten.used(); used != 0 {
			t.Errorf("%d bytes remain", used)
		}
	})
}
