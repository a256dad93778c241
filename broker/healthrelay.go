package broker

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/health"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// This file lets a broker with a failed link or a hanging disk keep its clients, with the help of a healthy broker.

const (
	// relayCheckEvery is the pause between two checks of an unavailable broker, and relayTimeout bounds each call.
	relayCheckEvery = 500 * time.Millisecond
	relayTimeout    = time.Second
	// yieldEvery is the least time between two moves of the controller away from a failed link.
	yieldEvery = 30 * time.Second
)

// methodLeader asks which broker leads a partition.
var methodLeader = calls.Method[api.TopicPartition, api.BrokerID]{Number: peercall.BrokerLeader,
	Request: calls.TopicPartition, Response: calls.Int[api.BrokerID]}

// leasePartitions are those whose leaders renew leases.
var leasePartitions = []api.TopicPartition{{Topic: mq.RegistryTopic}, {Topic: mqtt.StateTopic}}

type relayState struct {
	// works says that the metadata is current, and that calls get around all failed links.
	works atomic.Bool
	// leaders are those of leasePartitions, as a healthy broker has named them. It is nil while this one is available.
	leaders atomic.Pointer[map[transport.GroupID]api.BrokerID]
}

// needlessRelay is nil unless the broker is built with the tag buggify. A relayed call also depends on the third
// broker, so the switch is harmless only in tests that inject no faults.
var needlessRelay *buggify.Switch

// relayVia implements relay.Via.
func (b *Broker) relayVia(to raft.ServerAddress) raft.ServerAddress {
	id, ok := metadata.ParseServerAddress(to)
	if !ok {
		return ""
	}
	if !b.linkFailed(id) && !needlessRelay.Fires() {
		return ""
	}
	if via := b.healthyPeer(id); via != api.NoBroker {
		return metadata.ServerAddress(via)
	}
	return ""
}

func (b *Broker) linkFailed(id api.BrokerID) bool { return b.healthView().LinkFailed(b.cfg.ID, id) }

// healthyPeer returns a broker that this one can call, and that has a working link to another. With this broker as the
// other, the peer is to answer by itself, and must be available. Without such a peer, it returns api.NoBroker.
func (b *Broker) healthyPeer(other api.BrokerID) api.BrokerID {
	v, self := b.healthView(), b.cfg.ID
	linked := func(from, to api.BrokerID) bool {
		return from != to && !v.LinkFailed(from, to) && !slices.Contains(v.Of(from).Unreachable, to)
	}
	fallback := api.NoBroker // a peer that answers calls, but is sick itself or cannot connect back
	for _, r := range b.node.Latest().SortedBrokers() {
		available := !v.Of(r.ID).Unavailable
		suits := available
		if other != self {
			suits = linked(other, r.ID)
		}
		if r.ID == self || !suits {
			continue
		}
		if available && linked(self, r.ID) && b.hears(r.ID) {
			return r.ID
		}
		if contact := b.transport.Contact(metadata.ServerAddress(r.ID)); contact.Outbound && !contact.Stalled {
			fallback = r.ID
		}
	}
	return fallback
}

// toldLeader implements route.Config.ToldLeader.
func (b *Broker) toldLeader(p *metadata.Partition) (api.BrokerID, bool) {
	leaders := b.health.relay.leaders.Load()
	if leaders == nil {
		return api.NoBroker, false
	}
	id, told := (*leaders)[p.Group]
	return id, told
}

// watchRelay keeps relayState up to date.
func (b *Broker) watchRelay() {
	state := &b.health.relay
	for b.awaitHealth() {
		own := b.healthView().Of(b.cfg.ID)
		if !own.Unavailable {
			state.works.Store(false)
			state.leaders.Store(nil)
			continue
		}
		leaders := b.askForLeaders()
		state.leaders.Store(&leaders)
		works := own.Fault == health.FailedLink && b.relayWorks()
		state.works.Store(works)
		wake.Pause(b.ctx, relayCheckEvery)
	}
}

// askForLeaders is for a broker that cannot store or receive the news of an election.
func (b *Broker) askForLeaders() map[transport.GroupID]api.BrokerID {
	peer := b.healthyPeer(b.cfg.ID)
	if peer == api.NoBroker {
		return nil
	}
	ctx, cancel := context.WithTimeout(b.ctx, relayTimeout)
	defer cancel()
	leaders := map[transport.GroupID]api.BrokerID{}
	for _, tp := range leasePartitions {
		p := b.node.Latest().Find(tp)
		if p == nil {
			continue
		}
		id, err := methodLeader.Call(ctx, b.transport, metadata.ServerAddress(peer), tp)
		told := err == nil
		if !told {
			id, told = b.toldLeader(p) // the last answer is newer than what this broker knows itself
		}
		if told && id != b.cfg.ID {
			leaders[p.Group] = id
		}
	}
	return leaders
}

func (b *Broker) relayWorks() bool {
	beyond := peers.Select(b.node.Latest(), b.linkFailed)
	if peer := b.healthyPeer(b.cfg.ID); peer == api.NoBroker || b.linkFailed(peer) { // no broker could call this one
		return false
	}
	for _, answer := range peers.AskAll(b.ctx, b.route.Peers, methodHears, beyond, relayTimeout, b.cfg.ID) {
		if answer.Err != nil {
			return false
		}
	}
	return b.route.Sync(b.ctx)
}

// yieldController moves the leadership of the metadata group away from the only failed link of the cluster. The broker
// at its other end would otherwise get no metadata.
func (b *Broker) yieldController() {
	for b.awaitHealth() {
		v := b.healthView()
		if !b.node.IsLeader() || !v.FacesOnlyFailedLink(b.cfg.ID) {
			continue
		}
		ctx, cancel := context.WithTimeout(b.ctx, b.cfg.Timing.HandOver)
		err := b.node.TransferLeadership(ctx)
		cancel()
		if err != nil {
			b.log.Debug("moving the controller away from a failed link", "error", err)
			continue
		}
		wake.Pause(b.ctx, yieldEvery)
	}
}
