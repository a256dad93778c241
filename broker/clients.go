package broker

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/clients/clientsservice"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// startClients starts the service behind the lists of connections and producers.
func (b *Broker) startClients() *clientsservice.Service {
	s := &clientsservice.Service{Route: b.route, Metrics: b.metrics, Servers: b.startedServers, Alive: b.aliveBrokers}
	s.Start()
	return s
}

// startedServers is for the calls of other brokers, which may arrive while serve is still filling Broker.fronts.
func (b *Broker) startedServers() []*server.Server {
	if servers := b.servers.Load(); servers != nil {
		return *servers
	}
	return nil
}

func (b *Broker) aliveBrokers() (ids []api.BrokerID) {
	v := b.view()
	for id := range v.State.Brokers {
		if v.Alive[id] {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// clients lists the connections that api.Clients reports.
func (b *Broker) clients() (conns []server.ClientInfo) {
	for _, s := range b.startedServers() {
		conns = append(conns, s.Clients()...)
	}
	return conns
}

func (b *Broker) recentClientMemory() pool.Usage {
	return server.RecentClientsUsage(b.startedServers())
}

func (b *Broker) topicProducerMemory() pool.Usage {
	used, limit := b.metrics.WritersMemory()
	return pool.Usage{Name: "topic_producers", Used: used, Limit: limit}
}
