package topology

import (
	"context"
	"strconv"
	"sync"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// The limits of virtual hosts and users hold for the whole cluster. Each broker counts its own connections and
// channels. Where a limit is set, it asks the other brokers for their counts before it admits one more. Clients that
// arrive at several brokers at the same moment can therefore exceed a limit together, and a broker that does not
// answer counts as empty. A limit that is lowered closes nothing.

// limitKey is the key of a limit's entry.
type limitKey = registry.Key

func vhostLimit(vhost, name string) limitKey {
	return parameterEntry(mq.Parameter{Component: mq.VHostLimit, Name: mq.Name{VHost: vhost, Name: name}}).Key
}

func (c *connection) userLimit(name string) limitKey {
	in := tenancy.Of(c.VHost).Qualify(mq.DefaultVHost)
	return parameterEntry(mq.Parameter{Component: mq.UserLimit, Name: mq.Name{VHost: in, Name: name},
		User: tenancy.Local(c.user)}).Key
}

// limit returns a negative number if a limit is not set.
func (t *Topology) limit(k limitKey) int64 {
	n, err := strconv.ParseInt(get(t, t.parameters, k), 10, 64)
	if err != nil {
		return mq.Unlimited
	}
	return n
}

// usage counts this broker's connections and channels against each limit that could be set for them. No other mutex
// is taken while its own is held.
type usage struct {
	mu     sync.Mutex
	counts map[limitKey]int64
}

func (u *usage) of(k limitKey) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.counts[k]
}

// take counts one more, unless the count has reached room. A negative room is no limit.
func (u *usage) take(k limitKey, room int64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if room >= 0 && u.counts[k] >= room {
		return false
	}
	u.counts[k]++
	return true
}

func (u *usage) release(k limitKey, n int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.counts[k] -= n
	if u.counts[k] == 0 {
		delete(u.counts, k)
	}
}

// methodUsage returns what a broker alone counts against a limit, as a list of one number.
var methodUsage = calls.Method[limitKey, []int64]{Number: peercall.MessagingUsage,
	Response: calls.ListOf(calls.Int[int64]),
	Request: func(f *calls.Fields, k *limitKey) {
		for _, s := range []*string{&k.VHost, &k.Name, &k.Destination, &k.RoutingKey} {
			calls.String(f, s)
		}
		k.Kind = registry.Parameter
	}}

func (t *Topology) onUsage(_ context.Context, k limitKey) ([]int64, error) {
	if k.Name == mq.MaxQueues { // every broker knows the queues that are not local
		return []int64{t.countQueues(k.VHost, true)}, nil
	}
	return []int64{t.usage.of(k)}, nil
}

// room returns what the other brokers leave of a limit. It is negative only if the limit is not set.
func (t *Topology) room(ctx context.Context, k limitKey) int64 {
	room := t.limit(k)
	if room <= 0 {
		return room
	}
	for _, used := range askOthers(ctx, t, methodUsage, k) {
		room -= used
	}
	return max(room, 0)
}

// take counts one more connection or channel, or refuses it. holder names the virtual host or the user.
func (t *Topology) take(ctx context.Context, k limitKey, holder string) error {
	if !t.usage.take(k, t.room(ctx, k)) {
		return mq.Refuse(mq.Full, "%s has reached its limit %s (%d)", holder, k.Name, t.limit(k))
	}
	return nil
}

func (c *connection) userText() string { return "user '" + tenancy.Local(c.user) + "'" }

// takeLimits counts a new connection against the limits of its virtual host and its user.
func (c *connection) takeLimits(ctx context.Context) error {
	if c.Uncounted {
		return nil
	}
	t, ofVHost := c.topology, vhostLimit(c.VHost, mq.MaxConnections)
	if err := t.take(ctx, ofVHost, "vhost '"+c.VHost+"'"); err != nil {
		return err
	}
	err := t.take(ctx, c.userLimit(mq.MaxConnections), c.userText())
	if err != nil {
		t.usage.release(ofVHost, 1)
	}
	return err
}

// releaseLimits undoes takeLimits, and OpenChannel for the channels that are still open.
func (c *connection) releaseLimits() {
	u := &c.topology.usage
	u.release(c.userLimit(mq.MaxChannels), c.channels.Swap(0))
	if !c.Uncounted {
		u.release(vhostLimit(c.VHost, mq.MaxConnections), 1)
		u.release(c.userLimit(mq.MaxConnections), 1)
	}
}

func (c *connection) OpenChannel(ctx context.Context) error {
	err := c.topology.take(ctx, c.userLimit(mq.MaxChannels), c.userText())
	if err == nil {
		c.channels.Add(1)
	}
	return err
}

func (c *connection) CloseChannel() {
	c.channels.Add(-1)
	c.topology.usage.release(c.userLimit(mq.MaxChannels), 1)
}

// admitQueue refuses a new queue in a virtual host that has reached mq.MaxQueues.
func (t *Topology) admitQueue(ctx context.Context, name mq.Name) error {
	k := vhostLimit(name.VHost, mq.MaxQueues)
	if t.limit(k) < 0 || name.Name == mq.ReplyTo || get(t, t.queues, name).Queue != nil {
		return nil
	}
	if room := t.room(ctx, k); room >= 0 && t.countQueues(name.VHost, false) >= room {
		return mq.Refuse(mq.PreconditionFailed, "cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached",
			name.Name, name.VHost, t.limit(k))
	}
	return nil
}

// countQueues counts the queues of a virtual host in the copy. As in RabbitMQ, a direct reply-to address is no queue.
func (t *Topology) countQueues(vhost string, onlyLocal bool) (n int64) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for name, q := range t.queues {
		if name.VHost == vhost && (q.local || !onlyLocal) && !isReplyTo(name.Name) {
			n++
		}
	}
	return n
}
