package tenantlimit

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Work is estimated, because most of it happens on goroutines that serve all tenants, and the duration of a call is
// mostly waiting. The estimates only need to rank the tenants: the measured load decides how much work is admitted.
const (
	byteCost = 4 * time.Nanosecond
	// stepCost is for a request that a front end has decoded, and for a message that it sends to a consumer.
	stepCost = 10 * time.Microsecond
	callCost = 50 * time.Microsecond
	// writeCost is for a call that writes records, which are replicated and synced.
	writeCost = 150 * time.Microsecond
	// changeCost is for an administrative change, which all brokers apply.
	changeCost     = time.Millisecond
	connectionCost = 500 * time.Microsecond
)

func costOf(op *ops.Op) time.Duration {
	switch {
	case op == ops.Throttled:
		return 0
	case op.Uncounted && op.Quota != ops.RequestTime:
		return stepCost
	case op.Audited:
		return changeCost
	case op.Quota == ops.ProduceBytes:
		return writeCost
	}
	return callCost
}

func (p *processor) before(k tenancy.Key, c *ops.Call) {
	if c.Op.Quota == ops.PushedBytes { // also without tenants, because the consumer may outlast that
		c.Arg.(ops.Observable).Observe(func(messages, bytes int) {
			m := p.of(k)
			m.charge(time.Duration(messages) * stepCost)
			m.moved(bytes)
		})
	}
	m := p.ofCaller(k, c)
	if m == nil {
		return
	}
	m.charge(costOf(c.Op))
	if c.Op.Quota == ops.ProduceBytes {
		m.moved(c.RequestBytes())
	}
}

func (p *processor) after(k tenancy.Key, c *ops.Call) {
	switch m := p.ofCaller(k, c); {
	case m == nil:
	case c.Op == ops.Throttled:
		wait := c.Result.(*time.Duration)
		*wait = max(*wait, m.wait())
	case c.Op.Quota == ops.FetchBytes:
		if bytes := c.ResultBytes(); bytes > 0 {
			m.moved(bytes)
		}
	}
}

// ofCaller returns nil for a client that has not logged in, which would count for the default tenant.
func (p *processor) ofCaller(k tenancy.Key, c *ops.Call) *workMeter {
	if c.Caller().Principal == (api.Principal{}) {
		return nil
	}
	return p.of(k)
}
