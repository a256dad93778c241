package publish

import (
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestALostQueueHidesNoOtherFailure(t *testing.T) {
	lost, full := mq.Refuse(mq.NotFound, "lost"), mq.Refuse(mq.Full, "full")
	c := &collector{errs: make([]error, 1), stored: make([]atomic.Bool, 1), done: make(chan struct{})}
	r := &receipt{publisher: c}
	r.left.Store(4)
	for _, err := range []error{lost, full, lost, nil} {
		r.done(err)
	}
	if c.errs[0] != full {
		t.Errorf("the outcome is %v", c.errs[0])
	}
}
