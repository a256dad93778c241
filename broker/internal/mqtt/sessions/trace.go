package sessions

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// offer is a record as the subscribers of one source see it. A partition has up to two sources: see rules.Set.ID.
type offer struct {
	at              state.Ref
	named           bool
	topic, clientID string
	qos             int
	expired         bool
}

// traceRequest has the kinds and names of the readers. The response has them too, with their states.
type traceRequest struct {
	tenant  tenancy.Key
	offers  []offer
	readers []readers.Progress
}

// methodTrace needs feature.MessageTraces.
var methodTrace = calls.Method[traceRequest, []readers.Progress]{Number: peercall.TraceMQTT,
	Request: func(f *calls.Fields, r *traceRequest) {
		calls.String(f, &r.tenant)
		calls.List(f, &r.offers, offerFields)
		calls.List(f, &r.readers, module.ProgressFields)
	},
	Response: calls.ListOf(module.ProgressFields)}

func offerFields(f *calls.Fields, o *offer) {
	id := uint64(o.at.Partition)
	calls.Uint(f, &id)
	o.at.Partition = api.PartitionID(id)
	calls.Int(f, &o.at.Offset)
	calls.Bool(f, &o.named)
	calls.String(f, &o.topic)
	calls.String(f, &o.clientID)
	calls.Int(f, &o.qos)
	calls.Bool(f, &o.expired)
}

// offersOf returns what the sources of a partition make of a record.
func offersOf(set *rules.Set, tp api.TopicPartition, r *record.Record, nowMs int64) (offers []offer) {
	for _, named := range []bool{false, true} {
		source := set.Source(set.ID(tp, named))
		if source == nil {
			continue
		}
		if m := fanout.Offered(source, r); m != nil {
			offers = append(offers, offer{at: state.Ref{Partition: source.ID, Offset: r.Offset}, named: named,
				topic: source.Name(r.Key), clientID: m.ClientID, qos: int(m.QoS), expired: state.Expired(m, nowMs)})
		}
	}
	return offers
}

// Trace fills in the states of sessions and shared subscriptions. The query must have its record.
func (s *Service) Trace(ctx context.Context, q module.MessageQuery) error {
	req := traceRequest{tenant: tenancy.Of(q.Topic.Name),
		offers: offersOf(s.Rules(), q.TopicPartition(), q.Record, s.Now().UnixMilli())}
	for _, r := range q.Readers {
		req.readers = append(req.readers, r.Progress)
	}
	list, err := administer(ctx, s, methodTrace, req)
	for i, p := range list[:min(len(list), len(q.Readers))] {
		q.Readers[i].Progress = p
	}
	return err
}

func (c *coordinator) onTrace(ctx context.Context, req traceRequest) ([]readers.Progress, error) {
	if err := c.confirm(ctx); err != nil {
		return nil, err
	}
	out := slices.Clone(req.readers)
	sessions, groups := map[state.Key]*readers.Progress{}, map[state.Key]*readers.Progress{}
	for i := range out {
		key := state.Key{Tenant: req.tenant, Name: out[i].Name}
		if out[i].Kind == readers.MQTTShared {
			groups[key] = &out[i]
		} else {
			sessions[key] = &out[i]
		}
	}
	err := c.read(func(s *state.State) {
		held := map[state.Conn][]*readers.Progress{}
		for _, g := range s.Groups {
			if p := groups[g.Key]; p != nil {
				member := traceGroup(p, s, g, req.offers)
				held[member] = append(held[member], p)
			}
		}
		delete(held, state.Conn{})
		for _, x := range s.Sessions {
			if p := sessions[x.Key]; p != nil {
				traceSession(p, s, x, req.offers)
			}
			for _, p := range held[x.Owner] {
				p.Holder = readers.Holder{Consumer: x.Key.Name, User: x.User}
			}
		}
	})
	return out, err
}

// precedence orders the states of a reader that can get a message through several subscriptions. The last one wins.
var precedence = []readers.State{"", readers.Filtered, readers.BeforeStart, readers.Undetermined, readers.Expired,
	readers.Done, readers.Waiting, readers.InFlight}

func raise(p *readers.Progress, to readers.State, reason string) {
	if slices.Index(precedence, to) >= slices.Index(precedence, p.State) {
		p.State, p.Reason = to, reason
	}
}

func traceSession(p *readers.Progress, s *state.State, x *state.Session, offers []offer) {
	raise(p, readers.Filtered, "No current subscription of the session matches the message.")
	connected := x.Owner != state.Conn{}
	for _, o := range offers {
		for _, f := range x.Flights {
			if f.Ref != o.at || f.RetainedTopic != "" {
				continue
			}
			if connected {
				raise(p, readers.InFlight, "")
				p.Holder = readers.Holder{Consumer: x.Key.Name, User: x.User}
			} else {
				raise(p, readers.Waiting, "The client has disconnected before it acknowledged the message.")
			}
		}
		for name, sub := range x.Subscriptions {
			share, _ := filter.SplitShared(name)
			if share == "" && sub.Since.Named() == o.named && filter.Match(name, o.topic) && p.State != readers.Waiting {
				to, reason := subscriptionState(s, x, &sub, o)
				raise(p, to, reason)
			}
		}
	}
}

// subscriptionState is the state of a message that a subscription matches, unless it is in flight.
func subscriptionState(s *state.State, x *state.Session, sub *state.Subscription, o offer) (readers.State, string) {
	options, connected := sub.OptionsAt(o.at), x.Owner != state.Conn{}
	atMostOnce := min(o.qos, int(options.QoS)) == 0
	switch id := o.at.Partition; {
	case o.at.Offset < max(sub.Since[id], s.Bases[id]):
		return readers.BeforeStart, "The subscription is younger than the message."
	case options.NoLocal && o.clientID == x.Key.Name:
		return readers.Filtered, "The client has published the message itself, and subscribes with No Local."
	case atMostOnce:
		return readers.Undetermined, "At QoS 0 the session keeps no state. Only a connected client gets the message."
	case o.at.Offset < x.Positions[id]:
		return readers.Done,
			"The session does not record whether the message was acknowledged, expired or denied by an ACL."
	case o.expired:
		return readers.Expired, "The message's expiry interval has passed."
	case connected:
		return readers.Waiting, ""
	}
	return readers.Waiting, "The client is disconnected."
}

// traceGroup returns the connection that has the message, or the zero value.
func traceGroup(p *readers.Progress, s *state.State, g *state.Group, offers []offer) (member state.Conn) {
	raise(p, readers.Filtered, "The subscription's filter does not match the message.")
	_, subscribed := filter.SplitShared(g.Key.Name)
	for _, o := range offers {
		holder, pending := g.Pending[o.at]
		switch id := o.at.Partition; {
		case pending && holder != (state.Conn{}):
			member = holder
			raise(p, readers.InFlight, "")
		case g.Positions.Named() != o.named || !filter.Match(subscribed, o.topic):
		case !pending && o.at.Offset < max(g.Positions[id], s.Bases[id]):
			raise(p, readers.Done,
				"The subscription does not record whether the message was acknowledged, expired or before its start.")
		case o.expired:
			raise(p, readers.Expired, "The message's expiry interval has passed.")
		default:
			raise(p, readers.Waiting, "")
		}
	}
	return member
}
