package topology

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// closeWait limits how long a closing connection waits for the deletion of its queues. The sweeper then takes over.
const closeWait = 5 * time.Second

type connection struct {
	mq.ConnectionRequest
	topology *Topology
	owner    mq.Owner
	user     string
	closed   sync.Once
	channels atomic.Int64          // those that OpenChannel has counted
	queues   map[mq.Name]*mq.Queue // exclusive; guarded by topology.mu
}

// OpenConnection implements mq.Topology. The cluster's first connection creates the registry.
func (t *Topology) OpenConnection(ctx context.Context, req mq.ConnectionRequest) (mq.Connection, error) {
	c := &connection{ConnectionRequest: req, topology: t, queues: map[mq.Name]*mq.Queue{}}
	if req.Describe != nil {
		c.user = req.Describe().User
	}
	err := t.attempt(ctx, req.VHost, func(ctx context.Context) error {
		epoch := t.registry.Epoch()
		if err := t.registry.Join(ctx); err != nil {
			return err
		}
		if err := c.takeLimits(ctx); err != nil {
			return err
		}
		err := t.addConnection(c, epoch)
		if err != nil {
			c.releaseLimits()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	t.accounts.add(c.Holder())
	return c, nil
}

func (t *Topology) addConnection(c *connection, epoch uint64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.serial++
	if c.owner = (mq.Owner{Broker: t.route.ID, Epoch: epoch, Serial: t.serial}); !t.Alive(c.owner) {
		return errConflict
	}
	if t.vhosts[c.VHost] == nil {
		return noVHost(c.VHost)
	}
	t.connections[c.owner] = c
	return nil
}

func (c *connection) Owner() mq.Owner { return c.owner }

func (c *connection) Holder() mq.Holder {
	return mq.Holder{Tenant: tenancy.Of(c.VHost), User: c.user, Connection: c.owner}
}

func (c *connection) Reserve(bytes int) error { return c.topology.Reserve(c.owner, bytes) }

func (c *connection) Unreserve(bytes int) { c.topology.Unreserve(c.owner, bytes) }

func (c *connection) ConsumesFromCluster() bool {
	return c.topology.cfg.Homes.ConsumesFromCluster(c.owner)
}

func (c *connection) Close() {
	c.closed.Do(func() {
		t := c.topology
		queues := t.removeConnection(c)
		c.releaseLimits()
		t.cfg.Homes.Release(c.owner)
		t.accounts.remove(c.owner)
		if len(queues) == 0 || t.route.Stopping() { // the end of the lease deletes all queues at once
			return
		}
		ctx, cancel := context.WithTimeout(t.ctx, closeWait)
		defer cancel()
		if t.removeAll(ctx, queues) != nil {
			wake.Up(t.sweeps)
		}
	})
}

func (t *Topology) removeConnection(c *connection) []*mq.Queue {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.connections, c.owner)
	maps.Copy(t.orphans, c.queues)
	return slices.Collect(maps.Values(c.queues))
}

func (t *Topology) leaseLost() {
	for _, c := range t.dropLeased() {
		c.Disconnect("the broker lost contact with its cluster")
	}
}

// dropLeased drops this broker's volatile queues and connections.
func (t *Topology) dropLeased() []*connection {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, q := range t.queues {
		if q.Home == t.route.ID {
			t.dropQueue(name)
		}
	}
	defer clear(t.connections)
	return slices.Collect(maps.Values(t.connections))
}

// ListConnections implements mq.Topology. It leaves out brokers that do not answer.
func (t *Topology) ListConnections(ctx context.Context, scope mq.Scope) ([]mq.ConnectionInfo, error) {
	if err := t.checkScope(ctx, scope); err != nil {
		return nil, err
	}
	out := append(askOthers(ctx, t, methodConnections, scope), t.describeConnections(scope)...)
	slices.SortFunc(out, func(a, b mq.ConnectionInfo) int {
		return cmp.Or(cmp.Compare(a.Owner.Broker, b.Owner.Broker), cmp.Compare(a.Owner.Serial, b.Owner.Serial))
	})
	return out, nil
}

func (t *Topology) describeConnections(scope mq.Scope) (out []mq.ConnectionInfo) {
	room := maxListBytes
	for _, c := range t.openConnections() {
		if inScope(scope.VHost, c.VHost) {
			info := c.Describe()
			info.Owner, info.VHost = c.owner, c.VHost
			if room -= info.ClientProperties.Size(); room < 0 {
				info.ClientProperties = nil
			}
			if scope.Channels && c.Channels != nil {
				info.OpenChannels = c.Channels()
				slices.SortFunc(info.OpenChannels, func(a, b mq.ChannelInfo) int { return cmp.Compare(a.Number, b.Number) })
			}
			out = append(out, info)
		}
	}
	return out
}

func (t *Topology) openConnections() []*connection {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Collect(maps.Values(t.connections))
}

// CloseConnection implements mq.Topology.
func (t *Topology) CloseConnection(ctx context.Context, req mq.CloseConnection) (none struct{}, _ error) {
	found, err := false, t.registry.Current(ctx)
	if err == nil && t.registry.Holds(req.Owner) {
		found, err = ask(ctx, t, methodDisconnect, req.Owner.Broker, req)
	}
	if err == nil && !found {
		err = mq.Refuse(mq.NotFound, "no such connection")
	}
	return none, err
}
