package fetcher

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
)

// throttleStep is the burst that a throttle allows, and how soon it notices a new rate.
const throttleStep = 250 * time.Millisecond

// throttle limits the bandwidth of a link. A response is charged after it arrives, because its first batch may have
// any size.
type throttle struct {
	mu   sync.Mutex
	rate float64 // bytes per second; 0: no limit
	debt float64 // bytes; negative for unused allowance
	at   time.Time
}

func (t *throttle) setRate(bytesPerSecond int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rate = float64(max(bytesPerSecond, 0))
}

// charge adds bytes to the debt, and returns how long it takes to pay it.
func (t *throttle) charge(bytes int) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == 0 {
		return 0
	}
	now := time.Now()
	t.debt = max(t.debt-now.Sub(t.at).Seconds()*t.rate, -throttleStep.Seconds()*t.rate) + float64(bytes)
	t.at = now
	return time.Duration(t.debt / t.rate * float64(time.Second))
}

// wait returns how many bytes the next fetch may ask for, once the debt is paid or ctx has ended.
func (t *throttle) wait(ctx context.Context, most int32) int32 {
	for d := t.charge(0); d > 0 && wake.Pause(ctx, min(d, throttleStep)); {
		d = t.charge(0)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == 0 {
		return most
	}
	return int32(min(float64(most), throttleStep.Seconds()*t.rate+1))
}
