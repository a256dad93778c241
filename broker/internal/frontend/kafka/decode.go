package kafka

import (
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/kafka/layout"
)

// largeRequest is a size in bytes. Larger requests are decoded one at a time, over all connections, since small
// elements may take a hundred times as much memory as on the wire. Produce is exempt: its bytes are records, which are
// not decoded.
const largeRequest = 64 << 10

var decodeLarge sync.Mutex

// smallDecoded is the decoded size up to which a request is charged only for its bytes.
const smallDecoded = 16 << 10

// admitBody checks the layout of a request. Under a memory limit it also charges the decoded form if that more than
// doubles the request, which can stay for long, for instance as a fetch that waits. release gives the memory back.
func (c *conn) admitBody(r *request, body []byte) error {
	bytes, err := layout.Measure(r.key, r.version, body)
	if err != nil {
		return fmt.Errorf("%w: %s: %w", errMalformed, kmsg.NameForKey(r.key), err)
	}
	r.decoded = bytes
	if bytes > smallDecoded && !c.known.Load() {
		return fmt.Errorf("%w: a %s request with too many fields before the login", errMalformed, kmsg.NameForKey(r.key))
	}
	if !c.s.front.Limited() || bytes <= max(smallDecoded, r.charged) {
		return nil
	}
	total := r.charged + bytes
	if r.memory.Clamp(total) < total {
		return fmt.Errorf("%w: a %s request that takes %d bytes when decoded exceeds the broker's request memory",
			errMalformed, kmsg.NameForKey(r.key), total)
	}
	return c.raiseCharge(r, total)
}

// unchargedMax bounds the bytes of all requests that have given their memory back to wait for more.
const unchargedMax = 8 << 20

// raiseCharge waits until a request holds total bytes. Requests that wait while they hold memory could wait for each
// other until they time out, so a request first gives its memory back, as long as few others have.
func (c *conn) raiseCharge(r *request, total int64) error {
	if taken := r.memory.TryAcquire(total - r.charged); taken {
		r.charged = total
		return nil
	}
	held := r.charged
	uncharged := c.s.uncharged.Add(held)
	if uncharged > unchargedMax {
		c.s.uncharged.Add(-held)
	} else {
		defer c.s.uncharged.Add(-held)
		r.memory.Release(held)
		r.charged = 0
	}
	if err := c.charge(total - r.charged); err != nil {
		return err
	}
	r.charged = total
	return nil
}

// decode reads a body that has passed admitBody. The message may keep parts of body. It never panics.
func decode(msg kmsg.Request, body []byte) (err error) {
	if len(body) > largeRequest && msg.Key() != keyProduce {
		decodeLarge.Lock()
		defer decodeLarge.Unlock()
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %s version %d: %v", errMalformed, kmsg.NameForKey(msg.Key()), msg.GetVersion(), p)
		}
	}()
	if err := msg.ReadFrom(body); err != nil {
		return fmt.Errorf("%w: %s version %d: %w", errMalformed, kmsg.NameForKey(msg.Key()), msg.GetVersion(), err)
	}
	return nil
}
