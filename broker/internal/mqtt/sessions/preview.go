package sessions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/bridge"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// As in subscribed.go, the coordinator knows the persistent and the shared subscriptions, and each broker those of its
// connections. Each answer has up to one match more than mqtt.PreviewedMax. Both calls need feature.MessageTraces.
var (
	methodStoredMatches = calls.Method[subscribedRequest, []mqtt.Match]{Number: peercall.TraceStoredMatches,
		Request: subscribedFields, Response: calls.ListOf(matchFields)}
	methodLiveMatches = calls.Method[subscribedRequest, []mqtt.Match]{Number: peercall.TraceLiveMatches,
		Request: subscribedFields, Response: calls.ListOf(matchFields)}
)

func matchFields(f *calls.Fields, m *mqtt.Match) {
	calls.String(f, &m.ClientID)
	calls.String(f, &m.Filter)
	calls.Bool(f, &m.Connected)
}

// PreviewMQTT implements mqtt.Previewing.
func (s *Service) PreviewMQTT(ctx context.Context, req mqtt.PreviewRequest) (p mqtt.Preview, _ error) {
	tenant := tenancy.FromContext(ctx)
	p.Name = req.Name
	if req.Bridged {
		name, crosses := bridge.TopicName(req.Name)
		if !crosses {
			return mqtt.Preview{}, nil
		}
		p.Name = name
	}
	if len(p.Name) > mqtt.MaxFilter || !filter.ValidTopic(p.Name) {
		return p, api.Errorf(api.CodeInvalidRequest, "%.100q is no MQTT topic: use 1 to %d bytes without + and #",
			p.Name, mqtt.MaxFilter)
	}
	set, err := s.currentRules(ctx)
	if err != nil {
		return p, err
	}
	// The client ID only marks the record as that of an MQTT client.
	m := &mqtt.Message{Topic: p.Name, ClientID: "preview", QoS: 1, Time: s.Now()}
	to := set.Route(tenant, m)
	if to == nil {
		p.Notes = append(p.Notes, fmt.Sprintf("No topic would store the message. The default topic %q is created "+
			"when the first MQTT client connects.", mqtt.DefaultTopic))
	} else {
		s.previewStored(ctx, set, to, m, &p)
	}
	key, crosses := bridge.RoutingKey(p.Name)
	if req.Bridged || !crosses {
		return p, nil
	}
	bound, err := s.Bridge.Bound(ctx, bridge.VHost(tenant))
	if err != nil {
		p.Notes = append(p.Notes, "The bindings of amq.topic are unavailable.")
	} else if bound {
		p.RoutingKey = key
	}
	return p, nil
}

// previewStored fills in the partition and the matches of a message that goes to a source.
func (s *Service) previewStored(
	ctx context.Context, set *rules.Set, to *rules.Source, m *mqtt.Message, p *mqtt.Preview,
) {
	p.Stored = api.TopicPartition{Topic: tenancy.Local(to.Topic), Partition: to.Partition}
	if _, key, _ := mqtt.SplitNamed(m.Topic); to.Named != "" && key == "" && len(to.Of.Partitions) > 1 {
		p.Stored.Partition = -1
	}
	if set.Metadata.Level < feature.MessageTraces {
		p.Notes = append(p.Notes, fmt.Sprintf("The list of MQTT subscriptions needs feature level %d and the cluster "+
			"has %d: upgrade all brokers first.", feature.MessageTraces, set.Metadata.Level))
		return
	}
	r := s.record(to, m)
	for _, o := range offersOf(set, to.TopicPartition, &r, m.Time.UnixMilli()) {
		found, complete := s.findMatches(ctx, subscribedRequest{tenancy.Of(to.Topic), o.topic})
		p.Matches = append(p.Matches, found...)
		if !complete {
			p.Notes = append(p.Notes, "A broker has not answered, so MQTT subscriptions may be missing.")
		}
	}
	slices.SortFunc(p.Matches, func(a, b mqtt.Match) int {
		return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Filter, b.Filter))
	})
	p.Matches = slices.CompactFunc(p.Matches,
		func(a, b mqtt.Match) bool { return a.ClientID == b.ClientID && a.Filter == b.Filter })
	if len(p.Matches) > mqtt.PreviewedMax {
		p.Matches = p.Matches[:mqtt.PreviewedMax]
		p.Notes = append(p.Notes, fmt.Sprintf("Only %d of the MQTT subscriptions are listed.", mqtt.PreviewedMax))
	}
	p.Notes = slices.Compact(p.Notes)
}

// findMatches may list a subscription twice.
func (s *Service) findMatches(ctx context.Context, req subscribedRequest) (_ []mqtt.Match, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, subscribedTimeout)
	defer cancel()
	brokers := slices.Sorted(maps.Keys(s.Route.Metadata.Latest().Brokers))
	lists := make([][]mqtt.Match, len(brokers)+1)
	var g panics.Group
	g.Go(func() (err error) {
		lists[len(brokers)], err = administer(ctx, s, methodStoredMatches, req)
		return err
	})
	for i, id := range brokers {
		if id == s.Route.ID || s.Reachable(id) {
			g.Go(func() (err error) {
				lists[i], err = methodLiveMatches.Call(ctx, s.Route.Peers, metadata.ServerAddress(id), req)
				return err
			})
		}
	}
	err := g.Wait()
	return slices.Concat(lists...), err == nil
}

func (s *Service) onLiveMatches(_ context.Context, req subscribedRequest) (list []mqtt.Match, _ error) {
	if sp := s.existingSpace(req.tenant); sp != nil {
		sp.hub.EachMatch(req.topic, func(clientID, subscribed string) {
			// The coordinator reads for shared subscriptions without a client ID.
			if clientID != "" && len(list) <= mqtt.PreviewedMax {
				list = append(list, mqtt.Match{ClientID: clientID, Filter: subscribed, Connected: true})
			}
		})
	}
	return list, nil
}

func (c *coordinator) onStoredMatches(ctx context.Context, req subscribedRequest) (list []mqtt.Match, _ error) {
	if err := c.confirm(ctx); err != nil {
		return nil, err
	}
	err := c.read(func(s *state.State) {
		for _, g := range s.Groups {
			_, subscribed := filter.SplitShared(g.Key.Name)
			if g.Key.Tenant == req.tenant && len(list) <= mqtt.PreviewedMax && filter.Match(subscribed, req.topic) {
				list = append(list, mqtt.Match{Filter: g.Key.Name, Connected: g.Connected() > 0})
			}
		}
		for _, x := range s.Sessions {
			if len(list) > mqtt.PreviewedMax {
				return
			}
			if x.Key.Tenant == req.tenant {
				list = appendMatches(list, x, req.topic)
			}
		}
	})
	return list, err
}

func appendMatches(list []mqtt.Match, x *state.Session, topic string) []mqtt.Match {
	for name := range x.Subscriptions {
		if share, _ := filter.SplitShared(name); share == "" && filter.Match(name, topic) {
			list = append(list, mqtt.Match{ClientID: x.Key.Name, Filter: name, Connected: x.Owner != state.Conn{}})
		}
	}
	return list
}
