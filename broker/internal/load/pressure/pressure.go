// Package pressure tells the leaders of partitions when a follower is short of memory.
//
// A follower must apply every command, so only leaders can stop its state from growing.
//
//  1. While a tenant is beyond its share of a queue.MemoryPool, the broker reports the level to each broker with which
//     it shares a partition of that tenant. Otherwise it sends nothing.
//  2. The receiver applies the level to the topics of those partitions. It does so as a follower too, so a new leader
//     knows the level at once.
//  3. A broker reports only the levels of its own memory, so two brokers cannot keep each other under pressure.
//  4. A report expires unless it is repeated, so a broker that has recovered or failed throttles nobody.
//  5. A follower that stores nothing, as on a full disk, neither grows nor applies what would free its memory. Its
//     leaders ignore its report until it advances again (stalled.go).
package pressure

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
)

const (
	interval = 500 * time.Millisecond
	// callTimeout is the longest that a frozen broker delays the next report to the others.
	callTimeout = time.Second
	lifetime    = 5 * time.Second
)

// report has the levels of one broker that are above queue.WithinShare.
type report struct {
	Broker api.BrokerID
	Levels []level
}

type level struct {
	Pool     string
	Tenant   string // the prefix of its topics
	Pressure uint16
}

var methodReport = calls.Method[report, struct{}]{Number: peercall.LoadPressure, Response: calls.Nothing,
	Request: func(f *calls.Fields, r *report) {
		calls.Int(f, &r.Broker)
		calls.List(f, &r.Levels, func(f *calls.Fields, l *level) {
			calls.String(f, &l.Pool)
			calls.String(f, &l.Tenant)
			calls.Uint(f, &l.Pressure)
		})
	},
}

// received is the last report of a broker.
type received struct {
	at       time.Time
	byTenant map[string][]level
}

// Observer is told the highest levels of a pool in each round: on this broker, and among the reports that apply to it.
type Observer func(pool string, local, peer queue.Pressure)

// Exchange sends the reports of one broker, and applies those of the others.
type Exchange struct {
	route   *route.Router
	pools   map[string]*queue.MemoryPool
	observe Observer
	status  func(*metadata.Partition) partition.Status

	mu        sync.Mutex
	reports   map[api.BrokerID]received
	followers map[follower]progress
	stalled   map[topicOnBroker]bool
}

// New returns an Exchange that accepts reports. The names of the pools are part of the protocol between brokers.
func New(r *route.Router, pools map[string]*queue.MemoryPool, observe Observer) *Exchange {
	e := &Exchange{route: r, pools: pools, observe: observe, reports: map[api.BrokerID]received{}}
	e.status = e.localStatus
	methodReport.Handle(r.Peers, e.receive)
	return e
}

// Run sends and applies reports until ctx ends.
func (e *Exchange) Run(ctx context.Context) {
	for wake.Pause(ctx, interval) {
		partitions := e.route.Metadata.Latest().PartitionsOn(e.route.ID)
		e.apply(partitions)
		own := report{Broker: e.route.ID, Levels: e.ownLevels()}
		if len(own.Levels) > 0 {
			// The next round repeats a report that is lost. A broker without a memory limit does not serve the method.
			peers.AskAll(ctx, e.route.Peers, methodReport, recipients(own, partitions), callTimeout, own)
		}
	}
}

func (e *Exchange) ownLevels() (levels []level) {
	for name, pool := range e.pools {
		for tenant, pressure := range pool.OwnPressures() {
			levels = append(levels, level{name, tenant, uint16(pressure)})
		}
	}
	return levels
}

func recipients(r report, partitions iter.Seq[*metadata.Partition]) []api.BrokerID {
	tenants, brokers := byTenant(r.Levels), map[api.BrokerID]bool{}
	for p := range partitions {
		if tenants[tenancy.Of(p.Topic).Prefix()] == nil {
			continue
		}
		for _, replica := range p.Known() {
			brokers[replica.Broker] = true
		}
	}
	delete(brokers, r.Broker)
	return slices.Sorted(maps.Keys(brokers))
}

func byTenant(levels []level) map[string][]level {
	out := map[string][]level{}
	for _, l := range levels {
		out[l.Tenant] = append(out[l.Tenant], l)
	}
	return out
}

func (e *Exchange) receive(_ context.Context, r report) (struct{}, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reports[r.Broker] = received{time.Now(), byTenant(r.Levels)}
	return struct{}{}, nil
}

// apply gives each topic the highest level among the brokers that share one of its partitions with this broker.
func (e *Exchange) apply(partitions iter.Seq[*metadata.Partition]) {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.reports, func(_ api.BrokerID, r received) bool { return time.Since(r.at) > lifetime })
	e.observeFollowers(partitions)
	for name, pool := range e.pools {
		reported := e.byTopic(name, partitions)
		pool.SetPeerPressures(reported)
		e.observe(name, highest(pool.OwnPressures()), highest(reported))
	}
}

func highest(levels map[string]queue.Pressure) (most queue.Pressure) {
	for _, l := range levels {
		most = max(most, l)
	}
	return most
}

// reported returns a broker's levels for the tenant of a topic. It needs e.mu.
func (e *Exchange) reported(id api.BrokerID, topic string) []level {
	return e.reports[id].byTenant[tenancy.Of(topic).Prefix()]
}

// byTopic needs e.mu. It lowers a level of a later release to the highest one that it knows.
func (e *Exchange) byTopic(pool string, partitions iter.Seq[*metadata.Partition]) map[string]queue.Pressure {
	if len(e.reports) == 0 {
		return nil
	}
	topics := map[string]queue.Pressure{}
	for p := range partitions {
		for _, replica := range p.Known() {
			for _, l := range e.reported(replica.Broker, p.Topic) {
				if l.Pool == pool && !e.stalled[topicOnBroker{p.Topic, replica.Broker}] {
					topics[p.Topic] = max(topics[p.Topic], queue.Pressure(min(l.Pressure, uint16(queue.Exhausted))))
				}
			}
		}
	}
	return topics
}
