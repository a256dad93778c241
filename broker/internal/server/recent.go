package server

import (
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
)

const (
	// recentFor is how long a client stays listed after its connection has closed.
	recentFor = 5 * time.Minute
	// recentMax bounds such clients of one Server, and recentOfTenantMax those of a tenant other than the default one.
	recentMax         = 500
	recentOfTenantMax = recentMax / 4
	// recentBytes is the memory of one, with labels of a usual length.
	recentBytes = rate.MeterBytes + 512
)

// recentClients remembers the clients of HTTP and gRPC after their connections have closed. Many of them connect for
// one request, and operators would never see them otherwise. The zero value is ready.
type recentClients struct {
	mu       sync.Mutex
	all      map[recentKey]*recentClient
	ofTenant map[tenancy.Key]int
	swept    time.Time
}

// recentKey makes one client of connections that differ only in their ports.
type recentKey struct {
	requester
	host       string
	encryption Encryption
}

type recentClient struct {
	// Connection is the last one, with the start of the first and the totals of all.
	Connection
	traffic rate.Meter
}

// rememberUsers is called once, when the connection is closed.
func (c *Conn) rememberUsers() {
	if c.client.last.Load() != nil {
		c.eachUser(func(d Connection) { c.conns.recent.add(d, time.Now()) })
	}
}

// add records a connection that has closed. At a limit, a client that is not known yet is left out.
func (r *recentClients) add(d Connection, now time.Time) {
	if d.Shared { // the bytes cannot be attributed to this user
		d.In, d.Out = rate.Reading{}, rate.Reading{}
	}
	key := recentKey{requester{d.User, d.ClientID, d.Software}, HostOf(d.Addr), d.Encryption}
	tenant := tenancy.Of(d.User.Name)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sweep(now)
	one := r.all[key]
	if one == nil {
		if len(r.all) >= recentMax || tenant != tenancy.Default && r.ofTenant[tenant] >= recentOfTenantMax {
			return
		}
		if r.all == nil {
			r.all, r.ofTenant = map[recentKey]*recentClient{}, map[tenancy.Key]int{}
		}
		one = &recentClient{Connection: Connection{Since: d.Since}}
		r.all[key] = one
		r.ofTenant[tenant]++
	}
	if now.Sub(d.Since) <= rate.Window { // the bytes of a longer connection would inflate the rate
		one.traffic.Add(rate.PublishedBytes, int(d.In.Total))
		one.traffic.Add(rate.DeliveredBytes, int(d.Out.Total))
	}
	d.In.Total += one.In.Total
	d.Out.Total += one.Out.Total
	d.Since, d.Closed = one.Since, now
	one.Connection = d
}

// sweep forgets the clients that have expired, at most once a second. It needs mu.
func (r *recentClients) sweep(now time.Time) {
	if now.Sub(r.swept) < time.Second {
		return
	}
	r.swept = now
	for key, one := range r.all {
		if now.Sub(one.Closed) < recentFor {
			continue
		}
		delete(r.all, key)
		tenant := tenancy.Of(key.user.Name)
		r.ofTenant[tenant]--
		if r.ofTenant[tenant] == 0 {
			delete(r.ofTenant, tenant)
		}
	}
}

func (r *recentClients) list(now time.Time) []Connection {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sweep(now)
	out := make([]Connection, 0, len(r.all))
	for _, one := range r.all {
		d := one.Connection
		d.In.PerSecond = one.traffic.ReadKind(rate.PublishedBytes).PerSecond
		d.Out.PerSecond = one.traffic.ReadKind(rate.DeliveredBytes).PerSecond
		out = append(out, d)
	}
	return out
}

func (r *recentClients) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sweep(time.Now())
	return len(r.all)
}

// RecentClientsUsage is the memory for the clients that have left some servers.
func RecentClientsUsage(servers []*Server) pool.Usage {
	usage := pool.Usage{Name: "recent_clients"}
	for _, s := range servers {
		if s.Transport.GatesRequests {
			usage.Add(int64(s.Conns.recent.count())*recentBytes, recentMax*recentBytes)
		}
	}
	return usage
}
