package tenantlimit

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const (
	interval = time.Second
	// callTimeout keeps a silent broker from delaying the next exchange.
	callTimeout = interval * 3 / 4
	// lateMax is for how many exchanges in a row a late answer leaves the counts as they were. A busy broker still has
	// its connections and its data.
	lateMax = 5
)

// usage is what one broker serves for one tenant.
type usage struct {
	key                 tenancy.Key
	stored, connections int64
	produce, fetch      flow
}

var methodUsage = calls.Method[struct{}, []usage]{
	Number: peercall.TenantsUsage, Request: calls.Nothing, Response: calls.ListOf(usageFields),
}

func usageFields(f *calls.Fields, u *usage) {
	calls.String(f, &u.key)
	calls.Int(f, &u.stored)
	calls.Int(f, &u.connections)
	calls.Part(f, &u.produce, flowFields)
	calls.Part(f, &u.fetch, flowFields)
}

func flowFields(f *calls.Fields, v *flow) {
	calls.Int(f, &v.total)
	calls.Int(f, &v.rate)
	calls.Bool(f, &v.throttled)
}

func (l *Limiter) onUsage(context.Context, struct{}) ([]usage, error) { return *l.sampled.Load(), nil }

// reports has an entry for each broker that has answered.
type reports map[api.BrokerID]map[tenancy.Key]usage

// Run exchanges usage until ctx ends. It sends nothing in a cluster without tenants.
func (l *Limiter) Run(ctx context.Context) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	var previous reports
	var lateRounds int
	for began := time.Now(); ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		l.forgetDeleted()
		now := time.Now()
		if s := l.route.Metadata.Latest(); len(s.Tenants) > 0 {
			l.sample(s, now, max(now.Sub(began), time.Millisecond))
			current, late := l.ask(ctx, s)
			lateRounds++
			if !late {
				lateRounds = 0
			}
			for _, t := range l.route.Metadata.Latest().Tenants {
				l.account(t.Key).learn(t, current, previous)
				if !late || lateRounds > lateMax {
					l.account(t.Key).count(t.Key, current)
				}
			}
			previous = current
		}
		began = now
	}
}

func (l *Limiter) forgetDeleted() {
	for k := range l.accounts.Range {
		if l.route.Metadata.Latest().Tenant(k.(tenancy.Key)) == nil {
			l.accounts.Delete(k)
		}
	}
}

func (l *Limiter) sample(s *metadata.State, now time.Time, length time.Duration) {
	var out []usage
	stored := l.ledBytes()
	for _, t := range s.Tenants {
		a := l.account(t.Key)
		a.storedHere.Store(stored[t.Key])
		u := usage{
			key: t.Key, stored: stored[t.Key], connections: a.connections.Load(),
			produce: a.produce.sample(now, t.Limits.ProduceBytesPerSecond, length),
			fetch:   a.fetch.sample(now, t.Limits.FetchBytesPerSecond, length),
		}
		if u != (usage{key: t.Key}) {
			out = append(out, u)
		}
	}
	l.sampled.Store(&out)
}

// ledBytes adds up the tenants' partitions that this broker leads.
func (l *Limiter) ledBytes() map[tenancy.Key]int64 {
	stored := map[tenancy.Key]int64{}
	for _, h := range l.route.Replicas().All() {
		if topic, _ := h.Assigned(); topic != nil {
			if k, r := tenancy.Of(topic.Name), h.Open(); k != tenancy.Default && r != nil && h.Leads() {
				stored[k] += r.RetainedBytes()
			}
		}
	}
	return stored
}

// ask also reports whether the time has run out before a broker answered.
func (l *Limiter) ask(ctx context.Context, s *metadata.State) (_ reports, late bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	brokers := s.SortedBrokers()
	answers := make([]map[tenancy.Key]usage, len(brokers))
	var g panics.Group
	for i, b := range brokers {
		if b.ID == l.route.ID || b.AwaySinceMs != 0 {
			continue
		}
		g.Go(func() error {
			if list, err := methodUsage.Call(ctx, l.route.Peers, metadata.ServerAddress(b.ID), struct{}{}); err == nil {
				answers[i] = make(map[tenancy.Key]usage, len(list))
				for _, u := range list {
					answers[i][u.key] = u
				}
			}
			return nil
		})
	}
	_ = g.Wait()
	out := reports{}
	for i, answer := range answers {
		if answer != nil {
			out[brokers[i].ID] = answer
		}
	}
	return out, ctx.Err() != nil
}

func (a *account) count(k tenancy.Key, current reports) {
	stored, connections := a.storedHere.Load(), int64(0)
	for _, report := range current {
		stored += report[k].stored
		connections += report[k].connections
	}
	before := a.stored.Swap(stored)
	a.storedConfirmed.Store(min(stored, before))
	a.connectionsElsewhere.Store(connections)
}

func (a *account) learn(t *tenancy.Tenant, current, previous reports) {
	var produce, fetch traffic
	for id, report := range current {
		u, before := report[t.Key], previous[id][t.Key]
		if previous[id] == nil { // the totals cover an unknown time, and cannot be charged
			before = u
		}
		produce.add(u.produce, before.produce)
		fetch.add(u.fetch, before.fetch)
	}
	a.produce.learn(time.Now(), t.Limits.ProduceBytesPerSecond, produce)
	a.fetch.learn(time.Now(), t.Limits.FetchBytesPerSecond, fetch)
}
