package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition/transport"
)

const (
	// clocksEvery is how often a broker compares its clock with those of the others.
	clocksEvery = 10 * time.Second
	// clocksAgain takes the place of clocksEvery while the broker is outvoted. It also follows a failed call.
	clocksAgain = 100 * time.Millisecond
	// clocksSame is how far two clocks may differ and leave no doubt.
	clocksSame = time.Second
)

// askClocks returns how far the clocks of other brokers are ahead. Brokers of earlier releases do not tell. It does not
// wait for the rest once most brokers have this one's time, so that a dead broker holds up nothing.
func (b *Broker) askClocks() (ahead []time.Duration) {
	if !b.up.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(b.ctx, b.cfg.Seams.ClocksWait)
	defer cancel()
	brokers, same := b.node.Latest().Brokers, 1
	var mu sync.Mutex
	var wg sync.WaitGroup
	for id := range brokers {
		if id == b.cfg.ID {
			continue
		}
		wg.Go(func() {
			ms, err := b.askClock(ctx, id)
			if err != nil {
				return
			}
			by := time.UnixMilli(ms).Sub(b.cfg.Seams.Clock())
			mu.Lock()
			defer mu.Unlock()
			ahead = append(ahead, by)
			if by.Abs() <= clocksSame {
				same++
			}
			if 2*same > len(brokers) {
				cancel()
			}
		})
	}
	wg.Wait()
	return ahead
}

// askClock returns another broker's time in Unix ms. The first comparison repeats a failed call until ctx ends, because
// connections are still being made, and there is no earlier result to fall back on.
func (b *Broker) askClock(ctx context.Context, id api.BrokerID) (int64, error) {
	for {
		ms, err := methodClock.Call(ctx, b.transport, metadata.ServerAddress(id), struct{}{})
		if err == nil || errors.Is(err, transport.ErrNoHandler) || b.gate.IsOpen() {
			return ms, err
		}
		wake.Pause(ctx, clocksAgain)
		if ctx.Err() != nil {
			return 0, err
		}
	}
}

// watchClock makes the first comparison of clocks, and starts the goroutine that makes the later ones. It is called
// when the broker knows who the others are.
func (b *Broker) watchClock() {
	b.compareClocks()
	close(b.clockCompared)
	b.wg.Go(b.clockLoop)
}

func (b *Broker) compareClocks() {
	if by := b.clock.Compare(); by != 0 {
		b.log.Warn("clock skew detected; using the time of the other brokers: correct this broker's clock",
			"ahead", -by.Round(time.Second))
	}
}

func (b *Broker) clockLoop() {
	tick := time.NewTicker(clocksEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			b.compareClocks()
		case <-b.clock.Outvoted():
			select {
			case <-time.After(clocksAgain):
				b.clock.Compare()
			case <-b.ctx.Done():
			}
		case <-b.ctx.Done():
			return
		}
	}
}

// syncWithClock is route.Sync for those who go by the time. It also waits for the first comparison of clocks.
func (b *Broker) syncWithClock(ctx context.Context) bool {
	if !b.route.Sync(ctx) {
		return false
	}
	select {
	case <-b.clockCompared:
		return true
	case <-ctx.Done():
	case <-b.ctx.Done():
	}
	return false
}

// believedNow is the wall clock, unless that has just jumped ahead. Until the clocks have been compared it is 1970, so
// that nothing is old. The same holds while expiry is paused after a restore.
func (b *Broker) believedNow() time.Time {
	if !b.gate.IsOpen() || b.node.Latest().ExpiryPaused("") {
		return time.UnixMilli(0)
	}
	now, _ := b.guard.Believe(b.cfg.Seams.Now(), time.Now())
	return now
}
