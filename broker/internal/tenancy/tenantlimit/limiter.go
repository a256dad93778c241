// Package tenantlimit enforces tenants' limits on stored bytes, connections and throughput across the cluster.
//
// Each broker counts what it serves, and asks the other brokers for their counts once a second. Requests are decided
// locally and never wait for another broker. A broker that stays silent counts as unused, so a fault loosens the
// limits instead of refusing clients. Nothing is stored. The metadata enforces the limit on partitions.
//
// The package also divides the processors of a busy broker among tenants; see processor.go.
package tenantlimit

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/route"
)

// Limiter keeps the accounts of one broker.
type Limiter struct {
	route     *route.Router
	accounts  sync.Map                // tenancy.Key -> *account
	sampled   atomic.Pointer[[]usage] // what other brokers are told
	processor processor
}

// New returns a Limiter that answers other brokers. The caller runs Run.
func New(r *route.Router) *Limiter {
	l := &Limiter{route: r}
	l.sampled.Store(new([]usage))
	methodUsage.Handle(r.Peers, l.onUsage)
	return l
}

// account is one tenant's usage, as this broker knows it.
type account struct {
	produce, fetch meter

	connections, connectionsElsewhere atomic.Int64
	storedHere, stored                atomic.Int64
	// storedConfirmed is the lower of the last two totals. During a leader change, one total can count a partition twice.
	storedConfirmed atomic.Int64

	refusedWrites, refusedConnections atomic.Int64
}

func (l *Limiter) account(k tenancy.Key) *account {
	a, ok := l.accounts.Load(k)
	if !ok {
		a, _ = l.accounts.LoadOrStore(k, new(account))
	}
	return a.(*account)
}

// find returns nil for the default tenant and for a deleted one.
func (l *Limiter) find(k tenancy.Key) (*account, *tenancy.Limits) {
	if k != tenancy.Default {
		if t := l.route.Metadata.Latest().Tenant(k); t != nil {
			return l.account(k), &t.Limits
		}
	}
	return nil, nil
}

// Connect counts a connection until release is called. CodeThrottled.
func (l *Limiter) Connect(k tenancy.Key) (release func(), err error) {
	l.processor.of(k).charge(connectionCost)
	a, limits := l.find(k)
	if a == nil {
		return func() {}, nil
	}
	release = func() { a.connections.Add(-1) }
	if n := a.connections.Add(1) + a.connectionsElsewhere.Load(); limits.Connections > 0 && n > limits.Connections {
		release()
		a.refusedConnections.Add(1)
		return nil, api.Errorf(api.CodeThrottled, "the tenant has reached its connection limit of %d", limits.Connections)
	}
	return release, nil
}

func (a *account) checkStorage(limit int64) error {
	if stored := a.storedConfirmed.Load(); limit > 0 && stored >= limit {
		a.refusedWrites.Add(1)
		return api.Errorf(api.CodePolicyViolation,
			"the tenant stores %d bytes and has reached its storage limit of %d: delete data, or have the limit raised",
			stored, limit)
	}
	return nil
}

func (a *account) wait(u api.Usage, limits *tenancy.Limits) time.Duration {
	switch u {
	case api.UsesProduce:
		return a.produce.wait(time.Now(), limits.ProduceBytesPerSecond)
	case api.UsesFetch:
		return a.fetch.wait(time.Now(), limits.FetchBytesPerSecond)
	}
	return 0
}

// Metrics describes all tenants.
func (l *Limiter) Metrics() (out []metrics.Tenant) {
	partitions := l.partitions()
	for _, t := range l.route.Metadata.Latest().Tenants {
		a := l.account(t.Key)
		out = append(out, metrics.Tenant{
			Name: t.Name, Limits: t.Limits, Usage: tenancy.Limits(l.status(*t, partitions).Usage),
			ProducedBytes: a.produce.total.Load(), FetchedBytes: a.fetch.total.Load(),
			RefusedWrites: a.refusedWrites.Load(), RefusedConnections: a.refusedConnections.Load(),
		})
	}
	return out
}
