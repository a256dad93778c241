package linger

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const writeTime = 2 * time.Millisecond

// meanLatency runs senders against a writer, in virtual time. Their send returns when the message is stored.
func meanLatency(t *testing.T, delay bool, senders func(wg *sync.WaitGroup, send func())) (mean time.Duration) {
	synctest.Test(t, func(*testing.T) {
		type message struct {
			sent   time.Time
			stored chan struct{}
		}
		g, waiting, count := New(), make(chan message, 1000), 0
		go func() {
			defer close(waiting)
			var wg sync.WaitGroup
			senders(&wg, func() {
				m := message{time.Now(), make(chan struct{})}
				waiting <- m
				g.Arrived()
				<-m.stored
			})
			wg.Wait()
		}()
		for first := range waiting {
			if delay {
				g.Wait(100)
			}
			batch := []message{first}
			for len(waiting) > 0 {
				batch = append(batch, <-waiting)
			}
			time.Sleep(writeTime)
			g.Stored(len(batch))
			for _, m := range batch {
				mean, count = mean+time.Since(m.sent), count+1
				close(m.stored)
			}
		}
		mean /= time.Duration(count)
	})
	return mean
}

func synchronous(n int, pause time.Duration) func(*sync.WaitGroup, func()) {
	return func(wg *sync.WaitGroup, send func()) {
		for i := range n {
			wg.Go(func() {
				random := rand.New(rand.NewPCG(1, uint64(i)))
				for range 1000 {
					time.Sleep(pause + time.Duration(random.Int64N(int64(pause))))
					send()
				}
			})
		}
	}
}

func independent(interval time.Duration) func(*sync.WaitGroup, func()) {
	return func(wg *sync.WaitGroup, send func()) {
		random := rand.New(rand.NewPCG(1, 2))
		for range 20_000 {
			time.Sleep(time.Duration(random.ExpFloat64() * float64(interval)))
			wg.Go(send)
		}
	}
}

func TestLatency(t *testing.T) {
	for name, c := range map[string]struct {
		senders func(*sync.WaitGroup, func())
		most    float64 // times the latency without delays
	}{
		"one sender":      {synchronous(1, writeTime/10), 1},
		"near senders":    {synchronous(8, writeTime/10), 0.6},
		"distant senders": {synchronous(8, 2*writeTime), 1.03},
		"sparse arrivals": {independent(3 * writeTime), 1.03},
		"steady arrivals": {independent(writeTime / 2), 1.03},
		"dense arrivals":  {independent(writeTime / 10), 1.03},
	} {
		with, without := meanLatency(t, true, c.senders), meanLatency(t, false, c.senders)
		if float64(with) > c.most*float64(without) {
			t.Errorf("%s: mean latency is %v, and %v without delays", name, with, without)
		}
	}
}
