package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

const (
	// transfersAtOnce bounds the leaderships handed over at a time in a graceful stop.
	transfersAtOnce = 16
	// transfersPerRound is how many there are until the others are asked again whether they stop, too. Brokers that are
	// told to stop at the same time hear of it one after the other, and the first would hand hundreds of leaderships to
	// the last.
	transfersPerRound = 2 * transfersAtOnce
	// transferGapMax is how long the next transfer of a graceful stop waits for the one before it, at most.
	transferGapMax = 50 * time.Millisecond
	// transferGapMin is the shortest gap that timers keep well enough.
	transferGapMin = 5 * time.Millisecond
)

// Shutdown hands leaderships over, leaves the gossip and closes everything in order. It returns when all goroutines
// have ended; ctx bounds the polite part, after which it only closes. While Start still runs, it ends that and nothing
// more.
//
// The order:
//
//  1. Health checks and /readyz fail, so that load balancers turn away. Services finish the messages that they are
//     moving, while the destinations still have their leaders. Queues give back their stock.
//  2. Leaderships are handed over while this broker still answers: appends in flight finish, later ones hear who leads
//     now.
//  3. Gossip is left, so that nobody takes the silence to come for a failure.
//  4. The front ends close: from here on nobody calls into the parts below. Modules store what clients have sent.
//  5. Modules stop. Then controller, gossip, replicas (with a checkpoint each, so that the next start replays nothing),
//     modules, metadata, transport, vote store and lock close: each before those it calls.
func (b *Broker) Shutdown(ctx context.Context) error {
	var err error
	b.stopOnce.Do(func() { err = b.shutdown(ctx) })
	return err
}

func (b *Broker) shutdown(ctx context.Context) error {
	b.life.stop()
	if !b.up.Load() { // never started, or the start failed or was ended
		b.stopAll()
		return nil
	}
	b.log.Info("stopping")
	b.setServing(false)
	b.stopping.Store(true)
	b.replicas.StandNoMore()
	b.replicas.StopMoves(ctx)
	b.expectNoWorkers(ctx)
	b.handOver(ctx, b.transferGap(ctx))
	if m := b.members.Load(); m != nil {
		if err := m.Leave(ctx); err != nil {
			b.log.Info("could not announce the shutdown; other brokers will detect it", "error", err)
		}
	}
	// What was on its way here when the hand-over ended has come by now; nothing more comes from those who know that
	// this broker left.
	b.handOver(ctx, 0)
	b.route.Notify()
	b.stopFronts(ctx, 2*time.Second)
	b.modules.Flush(ctx)
	b.stopAll()
	b.log.Info("stopped")
	return nil
}

// expectNoWorkers has queues give back the messages that they have locked ahead. Perhaps no other broker takes over.
func (b *Broker) expectNoWorkers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var g errgroup.Group
	for _, h := range b.replicas.All() {
		if q, ok := h.Service().(*queue.Service); ok {
			g.Go(func() error { return q.ExpectNobody(ctx) })
		}
	}
	if err := g.Wait(); err != nil {
		b.log.Debug("undelivered messages stay locked until their locks expire", "error", err)
	}
}

// transferGap spreads the transfers of a graceful stop over at most a third of the time left. Elections that run
// together each take longer, and a client's request waits for the slowest of its partitions.
func (b *Broker) transferGap(ctx context.Context) time.Duration {
	led := len(b.leaders())
	left := b.cfg.Timing.HandOver
	if deadline, ok := ctx.Deadline(); ok {
		left = min(left, time.Until(deadline))
	}
	gap := left / 3 / time.Duration(max(led, 1))
	if gap < transferGapMin {
		return 0
	}
	return min(gap, transferGapMax)
}

// handOver gives all leaderships away, several at a time, and again those that come back meanwhile: another broker may
// just have begun to give this one a leadership that it prefers. What cannot be given away within Timing.HandOver is
// left to an election. Each transfer begins when the one before it has ended, or has taken gap.
func (b *Broker) handOver(ctx context.Context, gap time.Duration) {
	b.handOverTo(ctx, gap, b.leaders, b.stays)
}

// leaders returns the replicas that lead.
func (b *Broker) leaders() (leaders []*replicas.Replica) {
	for _, h := range b.replicas.All() {
		if h.Leads() {
			leaders = append(leaders, h)
		}
	}
	return leaders
}

// successorCheck asks another broker whether it can take leaderships.
type successorCheck func(context.Context, raft.ServerAddress) bool

// stays reports whether another broker answers, and has not begun to stop.
func (b *Broker) stays(ctx context.Context, peer raft.ServerAddress) bool {
	state, err := methodStopping.Call(ctx, b.transport, peer, struct{}{})
	return err == nil && !state.Stopping
}

// handOverTo is handOver for some leaders, and for the successors that pass a check.
func (b *Broker) handOverTo(
	ctx context.Context, gap time.Duration, leaders func() []*replicas.Replica, fit successorCheck,
) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timing.HandOver)
	defer cancel()
	for ctx.Err() == nil {
		routes := b.route.Wait()
		if b.handOverOnce(ctx, gap, leaders(), fit) == 0 {
			break
		}
		again := time.NewTimer(50 * time.Millisecond)
		select {
		case <-routes:
		case <-again.C:
		case <-ctx.Done():
		}
		again.Stop()
	}
	mayLead := func(s metadata.Server) bool { return s.Voter && s.Broker != b.cfg.ID && b.mayTakeOver(s.Broker) }
	if !slices.ContainsFunc(b.node.Servers(), mayLead) {
		return
	}
	if err := b.node.TransferLeadership(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		b.log.Debug("transferring metadata leadership", "error", err)
	}
}

// handOverOnce tries some leaderships once and says how many. Those that nobody can take do not count: of
// partitions with a single replica, and where all others stop as well.
func (b *Broker) handOverOnce(
	ctx context.Context, gap time.Duration, leaders []*replicas.Replica, fit successorCheck,
) int {
	if len(leaders) == 0 {
		return 0
	}
	stopping := b.othersStopping(ctx, fit)
	asked := time.Now()
	reason := partition.ReasonBrokerAside
	if b.stopping.Load() {
		reason = partition.ReasonShutdown
	}
	var g errgroup.Group
	g.SetLimit(transfersAtOnce)
	n := 0
	for _, h := range leaders {
		if n == transfersPerRound {
			break
		}
		if !h.Leads() {
			continue
		}
		if gap > 0 && time.Since(asked) > 2*transferGapMax { // gaps make a round long
			stopping = b.othersStopping(ctx, fit)
			asked = time.Now()
		}
		to, ok := h.Successor(stopping)
		if !ok {
			continue
		}
		n++
		turn, endTurn := context.WithTimeout(ctx, gap)
		g.Go(func() error {
			defer endTurn()
			if r := h.Open(); r != nil && ctx.Err() == nil {
				if err := r.TransferFor(ctx, &to, reason); err != nil && ctx.Err() == nil {
					b.log.Debug("transferring leadership", "partition", h.Name(), "error", err)
				}
			}
			return nil
		})
		<-turn.Done()
	}
	_ = g.Wait()
	return n
}

// othersStopping finds out which brokers cannot take leaderships over, since they are about to stop as well, have left,
// or fail the check. When a whole cluster is stopped, its leaderships would otherwise be handed around until the time
// is up.
func (b *Broker) othersStopping(ctx context.Context, fit successorCheck) map[raft.ServerAddress]bool {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timing.CallTimeout)
	defer cancel()
	var mu sync.Mutex
	out := map[raft.ServerAddress]bool{}
	var g errgroup.Group
	for id := range b.node.Latest().Brokers {
		if id == b.cfg.ID {
			continue
		}
		g.Go(func() error {
			addr := metadata.ServerAddress(id)
			stops := !b.mayTakeOver(id) || !fit(ctx, addr)
			mu.Lock()
			defer mu.Unlock()
			out[addr] = stops
			return nil
		})
	}
	_ = g.Wait()
	return out
}

// mayTakeOver reports whether a broker is worth asking to take leaderships. One that is set aside takes none.
func (b *Broker) mayTakeOver(id api.BrokerID) bool {
	view := b.healthView()
	return b.answers(id) && !view.Of(id).Aside && !view.LinkFailed(b.cfg.ID, id)
}

// stopAll ends the loops and closes the parts in reverse order of their start.
func (b *Broker) stopAll() {
	b.stopping.Store(true)
	b.cancel()
	closers := b.closers
	b.closers = nil
	for _, c := range slices.Backward(closers) {
		c()
	}
	b.wg.Wait()
}

func (b *Broker) closeMetadata() {
	end := b.node.Close
	if b.killed.Load() {
		end = b.node.Kill
	}
	if err := end(); err != nil {
		b.log.Debug("closing the metadata", "error", err)
	}
}

// Kill ends the broker as a crash would, as far as one process can: the connections go first, so nothing polite gets
// out: no hand-over, no leave, no final checkpoints or snapshots. For tests.
func (b *Broker) Kill() {
	b.stopOnce.Do(func() {
		b.killed.Store(true)
		b.stopping.Store(true)
		b.life.stop()
		if b.replicas != nil {
			// Requests may wait for the end of a term. A closed transport runs no rounds of claims, in which a leader
			// would find that it has lost its quorum.
			defer time.AfterFunc(election.Lease, b.replicas.Close).Stop()
		}
		if b.transport != nil {
			_ = b.transport.Close()
		}
		b.stopFronts(context.Background(), 0)
		b.stopAll()
	})
}
