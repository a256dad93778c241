package topology

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// The generated name of a volatile queue encodes its random ID and its holder, so any broker can reach it. The queue is
// local to its home until it is bound, or deleted through another broker.

const (
	replyToPrefix = mq.ReplyTo + "."
	// maxLocalBytes limits a broker's local queues. Each counts localQueueBytes and its arguments.
	maxLocalBytes   = 64 << 20
	localQueueBytes = 1536
)

func isReplyTo(name string) bool { return strings.HasPrefix(name, replyToPrefix) }

func newID() (id mq.QueueID) {
	_, _ = rand.Read(id[:]) // never fails
	return id
}

func generateName(prefix string, id mq.QueueID, holder mq.Owner) string {
	b := wire.PutUint(wire.PutUint(wire.PutInt(id[:], int64(holder.Broker)), holder.Epoch), holder.Serial)
	return prefix + base64.RawURLEncoding.EncodeToString(b)
}

// parseName returns the volatile queue that a generated name describes, without its arguments.
func parseName(name mq.Name) queue {
	prefix := mq.GeneratedPrefix
	if isReplyTo(name.Name) {
		prefix = replyToPrefix
	}
	suffix, ok := strings.CutPrefix(name.Name, prefix)
	if !ok {
		return queue{}
	}
	var id mq.QueueID
	b, _ := base64.RawURLEncoding.DecodeString(suffix) // the comparison below catches all errors
	r := wire.NewReader(b[copy(id[:], b):])
	holder := mq.Owner{Broker: api.BrokerID(r.Int32()), Epoch: r.Uint(), Serial: r.Uint()}
	if holder.Epoch == 0 || generateName(prefix, id, holder) != name.Name {
		return queue{}
	}
	q := newQueue(name, id, holder)
	q.local = true
	return q
}

// Gone reports whether routing has found a queue by its generated name alone, and the queue's home says that there is
// no such queue. A home that does not answer may still have it.
func (t *Topology) Gone(ctx context.Context, q *mq.Queue) bool {
	remote := !q.Durable && q.Home != t.route.ID
	if !remote || !strings.HasPrefix(q.Name.Name, mq.GeneratedPrefix) || get(t, t.queues, q.Name).Queue != nil {
		return false
	}
	found, err := ask(ctx, t, methodQueues, q.Home, q.Name)
	return err == nil && len(found) == 0
}

func (q queue) localBytes() int64 { return int64(localQueueBytes + q.Arguments.Size()) }

// createLocal creates a volatile queue with a generated name.
func (t *Topology) createLocal(req mq.DeclareQueue) (*mq.Queue, error) {
	prefix, id, holder := mq.GeneratedPrefix, newID(), t.holderFor(req)
	if req.Name.Name == mq.ReplyTo {
		prefix = replyToPrefix
	}
	q := newQueue(mq.Name{VHost: req.Name.VHost, Name: generateName(prefix, id, holder)}, id, holder)
	q.local, q.AutoDelete, q.Arguments = true, req.AutoDelete, req.Arguments
	q.Confined = req.Confined
	v := get(t, t.vhosts, req.Name.VHost)
	if v == nil {
		return nil, errConflict
	}
	t.setPolicy(&q, v.policies.choose(t.ctx, queueTarget(q.Queue)))
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.Alive(holder) || t.vhosts[v.Name] != v || t.rematching[v.Name] {
		return nil, errConflict
	}
	if err := t.admitLocal(q); err != nil {
		return nil, err
	}
	t.putQueue(q)
	t.announce()
	return q.Queue, nil
}

// register moves a local queue of this broker into the registry.
func (t *Topology) register(ctx context.Context, name mq.Name) error {
	q := t.offer(name)
	if !q.local {
		return nil
	}
	err := t.submit(ctx, registry.Create, queueEntry(q.QueueDefinition, q.ID, q.holder, declared))
	if err == nil {
		t.dropLocal(name, true) // it is still local only if a snapshot has skipped both its entry and its deletion
	}
	return err
}

func (t *Topology) offer(name mq.Name) queue {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.queues[name]
	if q.local {
		q.offered = true
		t.queues[name] = q
	}
	return q
}

// dropLocal deletes a queue if it is local, and reports whether it did.
func (t *Topology) dropLocal(name mq.Name, evenIfOffered bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if q := t.queues[name]; !q.local || q.offered && !evenIfOffered {
		return false
	}
	t.dropQueue(name)
	return true
}
