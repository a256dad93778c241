package sessions

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/statistics"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// This file collects the figures below mqtt.SystemPrefix. A broker asks other brokers for a tenant's figures only while
// one of the tenant's clients subscribes to them. session_statistics.go delivers them.

const (
	// sampleTimeout is how long an update waits for the figures of the cluster.
	sampleTimeout = 3 * time.Second
	// tallyLifetime limits how often the coordinator counts, because that visits all sessions under the state's lock.
	tallyLifetime = time.Second
)

// methodTally needs feature.MQTTOrder.
var methodTally = calls.Method[tenancy.Key, state.Tally]{Number: peercall.MQTTTally,
	Request: calls.String[tenancy.Key],
	Response: func(f *calls.Fields, t *state.Tally) {
		calls.Int(f, &t.Connected)
		calls.Int(f, &t.Offline)
		calls.Int(f, &t.Retained)
		calls.Int(f, &t.Expired)
	}}

// tallies has the coordinator's latest counts.
type tallies struct {
	mu       sync.Mutex // is taken before the state's lock
	at       time.Time
	byTenant map[tenancy.Key]*state.Tally
}

func (c *coordinator) onTally(_ context.Context, tenant tenancy.Key) (none state.Tally, _ error) {
	t := &c.tallies
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.at) >= tallyLifetime {
		if err := c.read(func(s *state.State) { t.byTenant = s.Tallies() }); err != nil {
			return none, err
		}
		t.at = time.Now()
	}
	if tally := t.byTenant[tenant]; tally != nil {
		return *tally, nil
	}
	return none, nil
}

// statisticsInterval returns 0 if the statistics are off.
func (s *Service) statisticsInterval() time.Duration {
	return time.Duration(s.setting(mqtt.StatisticsIntervalSetting, mqtt.DefaultStatisticsIntervalMs)) * time.Millisecond
}

// publishStatistics updates the statistics of all tenants at each interval.
func (s *Service) publishStatistics() {
	last := time.Now()
	for {
		changed := s.Route.Metadata.Changed()
		var due <-chan time.Time
		if interval := s.statisticsInterval(); interval > 0 {
			due = time.After(interval - time.Since(last))
		}
		select {
		case <-s.ctx.Done():
			return
		case <-changed:
		case <-due:
			last = time.Now()
			s.updateStatistics()
		}
	}
}

func (s *Service) updateStatistics() {
	_, spaces := s.parts()
	for _, sp := range spaces {
		sp.statistics.Advance(s.Now())
	}
	watched := map[*space]bool{}
	for _, x := range s.sessions() {
		if x.watchesStatistics() {
			watched[x.space] = true
		}
	}
	var samples panics.Group // a tenant whose partitions have no leader must not delay the others
	for sp := range watched {
		samples.Go(func() error {
			sp.sample(0)
			return nil
		})
	}
	_ = samples.Wait() // no call returns an error
}

// sessions returns those of all connections at this broker.
func (s *Service) sessions() []*session {
	if l, _ := s.parts(); l != nil {
		return l.all()
	}
	return nil
}

// refreshStatistics prepares the retained messages for a new subscription.
func (x *session) refreshStatistics() {
	if interval := x.service.statisticsInterval(); interval > 0 {
		x.sample(interval)
	}
}

// sample updates a tenant's statistics unless they are younger than an age, and gives the changes to their subscribers.
func (sp *space) sample(age time.Duration) {
	sp.sampling.Lock()
	defer sp.sampling.Unlock()
	if sp.service.Now().Sub(sp.statistics.Updated()).Abs() < age {
		return
	}
	ctx, cancel := context.WithTimeout(sp.service.ctx, sampleTimeout)
	defer cancel()
	sample := statistics.Sample{Cluster: sp.tally(ctx), Store: sp.store(ctx)}
	own := slices.DeleteFunc(sp.service.sessions(), func(x *session) bool { return x.space != sp })
	for _, x := range own {
		x.addFigures(&sample)
	}
	changed := sp.statistics.Update(sp.service.Now(), sample)
	for _, x := range own {
		x.announce(changed)
	}
}

// tally returns nil if the coordinator cannot answer.
func (sp *space) tally(ctx context.Context) *state.Tally {
	if !sp.service.ordered() {
		return nil
	}
	tally, err := query(ctx, sp.service, methodTally, sp.tenant)
	if err != nil {
		return nil
	}
	return &tally
}

// store returns nil if one of the partitions has no leader.
func (sp *space) store(ctx context.Context) *statistics.Store {
	var partitions []*metadata.Partition
	for _, source := range sp.service.Rules().Of(sp.tenant).Sources {
		partitions = append(partitions, source.Of.Partitions[source.Partition])
	}
	store := &statistics.Store{}
	for _, status := range sp.service.Route.Statuses(ctx, partitions) {
		if !status.Leads {
			return nil
		}
		store.Messages += status.Gaps.Distance(status.LogStart, status.HighWatermark)
		store.Bytes += status.Bytes
	}
	return store
}
