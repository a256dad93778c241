package broker

import (
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// The pause between two checks of the replicas grows from catchUpPauseMin to catchUpPauseMax.
const (
	catchUpPauseMin = 50 * time.Millisecond
	catchUpPauseMax = time.Second
)

// CaughtUp returns nil from the moment when this broker's replicas have caught up after its start, until it begins to
// stop, except while it is set aside. A rolling restart may then go on to the next broker. The error says what the
// broker waits for. It names no topic, so unauthenticated clients may read it.
func (b *Broker) CaughtUp() error {
	view := b.healthView()
	switch delay := b.catchUpDelay.Load(); {
	case b.stopping.Load():
		return errors.New("it is shutting down")
	case !b.up.Load():
		return errors.New("it is starting")
	case !b.gate.IsOpen():
		return errors.New(b.whyNotCurrent())
	case view.Of(b.cfg.ID).Unready:
		return errors.New("it is set aside: " + view.Cause(b.cfg.ID))
	case delay == nil:
		return errors.New("it is registering with the controller and opening its replicas")
	case *delay != "":
		return errors.New(*delay)
	}
	return nil
}

// awaitCaughtUp updates the answer of CaughtUp until that is nil. Probes themselves therefore cause no work.
func (b *Broker) awaitCaughtUp() {
	select {
	case <-b.ready:
	case <-b.ctx.Done():
		return
	}
	replicas, logged := b.replicas.TrackCatchUp(), time.Now()
	for pause := catchUpPauseMin; !b.stopping.Load(); pause = min(pause*3/2, catchUpPauseMax) {
		delay := replicas.Check(b.ctx)
		if delay == "" && b.awaitsMetadataVote() {
			delay = "it is waiting to become a metadata voter"
		}
		b.catchUpDelay.Store(&delay)
		if delay == "" {
			b.log.Info("all replicas have caught up")
			return
		}
		if time.Since(logged) > notReadyAfter {
			b.log.Info("catching up", "state", delay)
			logged = time.Now()
		}
		server.Pause(b.ctx, pause)
	}
}

// awaitsMetadataVote reports whether the metadata group is short of a voter while this broker has no vote, as after
// the loss of its disk.
func (b *Broker) awaitsMetadataVote() bool {
	self, brokers := metadata.MemberID(b.cfg.ID, b.identity.Incarnation()), b.node.Latest().Brokers
	var voters, eligible int
	for _, s := range b.node.Servers() {
		if s.Voter && s.ServerID == self {
			return false
		}
		if s.Voter {
			voters++
		}
		if r := brokers[s.Broker]; r != nil && !r.Draining && b.isAlive(s.Broker) {
			eligible++
		}
	}
	return voters < controller.VoterTarget(eligible)
}
