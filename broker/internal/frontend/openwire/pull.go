package openwire

import (
	"math"
	"time"
)

// pull is a request for one message. The client has no timer of its own, so a pull with a timeout must be answered.
type pull struct{ timer *time.Timer }

// pull replaces any earlier request. Like the other methods here, it needs conn.mu.
func (k *consumer) pull(timeoutMs int64) {
	if k.prefetch > 0 {
		return
	}
	k.endPull()
	p := new(pull)
	k.pulling = p
	k.grant()
	if timeoutMs < 0 {
		k.expire(p)
	} else if timeoutMs > 0 {
		timeout := time.Duration(min(timeoutMs, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
		p.timer = time.AfterFunc(timeout, func() { k.c.locked(func() { k.expire(p) }) })
	}
}

// expire answers a pull with a message that is available now, or with none.
func (k *consumer) expire(p *pull) {
	if k.pulling != p {
		return
	}
	k.source.Drain(func() {
		k.c.mu.Lock()
		defer k.c.mu.Unlock()
		k.allowed = -1 // the drain may also have dropped the credit of a later pull
		if k.pulling == p {
			k.endPull()
			k.dispatchNothing()
		}
		k.grant()
	})
}

func (k *consumer) endPull() {
	if k.pulling != nil && k.pulling.timer != nil {
		k.pulling.timer.Stop()
	}
	k.pulling = nil
}
