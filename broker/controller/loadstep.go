package controller

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
)

type usageAt struct {
	brokers map[api.BrokerID]Usage
	at      time.Time
}

// Usage returns the load of the brokers, or nil if this Controller has no recent sample. Do not modify the map.
func (c *Controller) Usage() map[api.BrokerID]Usage {
	if u := c.usage.Load(); u != nil && c.cfg.Monotonic().Sub(u.at) <= load.MaxAge {
		return u.brokers
	}
	return nil
}

// balance gives each new sample of the load to the balancer, and proposes its moves.
func (c *Controller) balance(members []membership.Member) error {
	if c.cfg.Load == nil {
		return nil
	}
	sample := c.cfg.Load()
	if last := c.usage.Load(); sample == nil || last != nil && last.at.Equal(sample.At) {
		return nil
	}
	o := observation{View: c.view(members), sample: sample, limits: c.limits(),
		fixedLeaders: c.cfg.BalancesLeaders != nil && !c.cfg.BalancesLeaders()}
	o.idle = c.graceOver() && c.backlog.idle(o.View, o.limits)
	o.Now = c.cfg.Monotonic()
	usage, moves := c.balancer.observe(o)
	published := make(map[api.BrokerID]Usage, len(usage))
	for id, u := range usage {
		published[id] = *u
	}
	c.usage.Store(&usageAt{published, sample.At})
	if len(moves) == 0 {
		return nil
	}
	cmd := &metadata.SetReplicas{} // one command, so that a failover does not leave half of a swap
	for _, m := range moves {
		cmd.Changes = append(cmd.Changes, m.change)
		p := o.State.Find(m.change.TP)
		c.log.Info("balancing by load", "partition", p.String(), "from", idsOf(p.Replicas),
			"to", idsOf(m.change.Replicas), "reason", m.reason, "why", m.why)
	}
	if err := c.propose(cmd); err != nil || c.cfg.Moved == nil {
		return err
	}
	for _, m := range moves {
		c.cfg.Moved(m.reason)
	}
	return nil
}
