package clientsservice

import (
	"cmp"
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// ListProducers implements clients.Operations. It asks all brokers, because the broker that a client is connected to
// counts its messages, and need not lead the topic.
func (s *Service) ListProducers(ctx context.Context, req clients.ProducersRequest) (clients.Producers, error) {
	if _, err := s.Route.FindTopic(ctx, req.Topic); err != nil {
		return clients.Producers{}, err
	}
	answers, missing := peers.Split(peers.AskAll(ctx, s.Route.Peers, methodProducers, s.Alive(), listTimeout, req.Topic))
	all := mergeProducers(answers)
	first := firstOf(all, limitOf(req.Limit), busiestFirst)
	return clients.Producers{Producers: first, Omitted: len(all) - len(first), Missing: missing}, nil
}

// mergeProducers adds up what each client has written through different brokers.
func mergeProducers(answers [][]clients.Producer) (all []clients.Producer) {
	index := map[clients.Producer]int{}
	for _, answer := range answers {
		for _, p := range answer {
			key := p
			key.LastWriteMs, key.Messages, key.Bytes = 0, rate.Reading{}, rate.Reading{}
			i, known := index[key]
			if !known {
				index[key] = len(all)
				all = append(all, p)
				continue
			}
			sum := &all[i]
			sum.LastWriteMs = max(sum.LastWriteMs, p.LastWriteMs)
			sum.Messages, sum.Bytes = sum.Messages.Plus(p.Messages), sum.Bytes.Plus(p.Bytes)
		}
	}
	return all
}

func busiestFirst(a, b clients.Producer) int {
	return cmp.Or(cmp.Compare(b.Bytes.PerSecond, a.Bytes.PerSecond), cmp.Compare(b.LastWriteMs, a.LastWriteMs),
		strings.Compare(a.ClientID, b.ClientID), strings.Compare(a.Protocol, b.Protocol))
}

func (s *Service) onProducers(_ context.Context, topic string) (list []clients.Producer, _ error) {
	for _, w := range s.Metrics.Writers(topic) {
		list = append(list, clients.Producer{Protocol: w.Protocol, User: loginName(w.Caller.Principal),
			Host: w.Caller.Host, ClientID: server.Label(w.Caller.ClientID), Exchange: strings.ToValidUTF8(w.Exchange, ""),
			Tenant: tenancy.OfCaller(&w.Caller), Others: w.Caller == api.Caller{}, LastWriteMs: w.LastWrite.UnixMilli(),
			Messages: w.Messages, Bytes: w.Bytes})
	}
	return list, nil
}
