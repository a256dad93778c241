package broker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/health"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition/transport"
)

const (
	// followersFirst is how long a broker whose disk hangs leaves its leaderships to the elections of its followers.
	followersFirst = time.Second
	// blockedAfter is how long a replica may take to tell its status before a hand-over goes on without it.
	blockedAfter = 100 * time.Millisecond
)

// asideHandOver transfers the leaderships of a broker that is set aside. Unlike a broker that stops, that broker can
// keep them. So they go only to brokers that are in service and can publish the move. One goroutine uses it.
type asideHandOver struct {
	b *Broker
	// asked has a channel for each replica whose status is being read. It is closed when the status has come.
	asked map[*replicas.Replica]chan struct{}
}

func (b *Broker) newAsideHandOver() *asideHandOver {
	return &asideHandOver{b: b, asked: map[*replicas.Replica]chan struct{}{}}
}

// run transfers what can be transferred now.
func (a *asideHandOver) run(own *health.Report) {
	if !own.Aside || !canTransfer(own) {
		return
	}
	a.b.handOverTo(a.b.ctx, 0, a.movable, a.b.canPublish)
	if !own.MayBlock() {
		a.b.handOverByDetour()
	}
}

// canTransfer reports whether a broker can store its vote for a successor. It can if only some of its files hang. The
// followers then leave it those leaderships whose election needs that vote.
func canTransfer(own *health.Report) bool {
	return !own.DiskHangs() || own.Latency > 0 && own.FaultFor >= followersFirst
}

// movable returns the leaders that have a follower in service.
func (a *asideHandOver) movable() []*replicas.Replica {
	unfit := map[raft.ServerAddress]bool{}
	for id := range a.b.node.Latest().Brokers {
		unfit[metadata.ServerAddress(id)] = !a.b.mayTakeOver(id)
	}
	maps.DeleteFunc(a.asked, func(_ *replicas.Replica, done chan struct{}) bool { return isClosed(done) })
	mayBlock := a.b.healthView().Of(a.b.cfg.ID).MayBlock()
	return slices.DeleteFunc(a.b.leaders(), func(h *replicas.Replica) bool {
		if mayBlock && a.blocks(h) {
			return true
		}
		_, ok := h.Successor(unfit)
		return !ok
	})
}

// blocks reports whether a replica holds its locks while it waits for the disk.
func (a *asideHandOver) blocks(h *replicas.Replica) bool {
	if a.asked[h] != nil {
		return true
	}
	done := make(chan struct{})
	a.asked[h] = done
	a.b.wg.Go(func() {
		h.Status()
		close(done)
	})
	select {
	case <-done:
		return false
	case <-time.After(blockedAfter):
		return true
	}
}

// canPublish reports whether another broker stays and reaches a metadata quorum. Without that quorum, only the replicas
// of a partition would learn of its new leader.
func (b *Broker) canPublish(ctx context.Context, peer raft.ServerAddress) bool {
	if !b.stays(ctx, peer) {
		return false
	}
	synced, err := route.SyncMethod.Call(ctx, b.transport, peer, struct{}{})
	return err == nil && synced
}

// standingOf returns a broker's standing for the replicas here. They replace a leader that works only while they can
// publish that.
func (b *Broker) standingOf(r *health.Report) transport.Standing {
	leader := b.node.Leader()
	publishes := leader == b.cfg.ID || leader != api.NoBroker && !b.transport.Gone(metadata.ServerAddress(leader))
	if r.Standing() == transport.Deposed && !publishes {
		return transport.SetAside
	}
	return r.Standing()
}
