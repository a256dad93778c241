package replicas

import (
	"sync"
	"time"
)

// digestTurnMax is how long one digest can delay the next. A digest waits for the lock of its partition's state, and a
// replica that is stuck must not stop the comparison of all others.
const digestTurnMax = time.Second

// digestTurns admits one digest at a time. The zero value is ready for use.
type digestTurns struct {
	once  sync.Once
	taken chan struct{}
}

// begin waits for a turn, which lasts until end is called or digestTurnMax has passed.
func (d *digestTurns) begin() (end func()) {
	d.once.Do(func() { d.taken = make(chan struct{}, 1) })
	d.taken <- struct{}{}
	release := sync.OnceFunc(func() { <-d.taken })
	timer := time.AfterFunc(digestTurnMax, release)
	return func() {
		timer.Stop()
		release()
	}
}
