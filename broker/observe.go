package broker

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/broker/internal/panics"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/proto/record"
)

func (b *Broker) listenMetrics() error {
	if b.cfg.MetricsAddr == "" {
		return nil
	}
	ln, err := b.listenOn(nil, b.cfg.MetricsAddr)
	switch {
	case err != nil && b.cfg.MetricsOptional:
		b.log.Warn("metrics are not served: choose another --metrics-addr", "error", err)
		return nil
	case err != nil:
		return fmt.Errorf("listening for metrics: %w", err)
	}
	if b.metricsLn = b.protect(ln, "http/1.1"); b.cfg.Console != console.Off {
		b.metricsLn = b.protectLogins(console.Listener, ln, "http/1.1") // the metrics still ask for a certificate
	}
	b.metricsLn = b.ending(b.metricsLn)
	b.closers = append(b.closers, func() { _ = ln.Close() })
	return nil
}

func (b *Broker) serveMetrics() {
	if b.metricsLn == nil {
		return
	}
	b.metrics.Look(b)
	opts := metrics.Options{Profiles: b.cfg.Profiles, Logger: b.log.Named("metrics"), Panics: b.panics}
	if b.cfg.Console != console.Off {
		opts.Pages = console.New(console.Options{
			ID: b.cfg.ID, Access: b.access(metrics.ListenerConsole), Logins: b.loginsOfClients(), Mode: b.cfg.Console,
			Hosts:    []string{b.cfg.AdvertiseHost},
			Stopping: b.stopping.Load, Gate: b.gate, Logger: b.log.Named("console"),
		})
	}
	b.metricsSrv = metrics.NewServer(b.metrics, opts)
	b.wg.Go(func() {
		if err := b.metricsSrv.Serve(b.metricsLn); err != nil && !b.stopping.Load() {
			b.log.Error("metrics are no longer served", "error", err) // no reason to stop serving records
		}
	})
}

// countFetched counts what a consumer gets.
func (b *Broker) countFetched(results []api.FetchResult) {
	for _, r := range results {
		if len(r.Batches) == 0 {
			continue
		}
		records, bytes := 0, 0
		for _, batch := range r.Batches {
			records += record.CountOf(batch)
			bytes += len(batch)
		}
		b.metrics.Topic(r.Topic).Fetched(records, bytes)
	}
}

// Observe implements metrics.Source. It asks nobody outside of this process.
func (b *Broker) Observe() metrics.State {
	s := metrics.State{DiskFree: -1}
	_ = b.panics.Run(panics.Metrics, "state", func() { s = b.observe() })
	return s
}

func (b *Broker) observe() metrics.State {
	s := metrics.State{DiskFree: -1, DiskReserve: max(b.cfg.DiskReserve, 0), Groups: map[string]int{},
		Connections: map[string]int{}}
	s.Ready = isClosed(b.ready)
	b.replicas.Observe(&s)
	b.observeGroups(&s)
	b.observeCluster(&s)
	s.Connections[metrics.ListenerGRPC] = b.server.Connections()
	s.Connections[metrics.ListenerPeer] = b.transport.Connections()
	if b.kafka != nil {
		s.Connections[metrics.ListenerKafka] = b.kafka.Connections()
	}
	return s
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

func (b *Broker) observeGroups(s *metrics.State) {
	for _, c := range b.coordinators.All() {
		s.GroupPartitions++
		states, members := c.Groups.Count()
		for state, n := range states {
			s.Groups[state] += n
		}
		s.GroupMembers += members
	}
	if lags := b.lags.Load(); lags != nil {
		s.Lags = *lags
	}
}

func (b *Broker) observeCluster(s *metrics.State) {
	v := b.view()
	s.Topics = len(v.State.Topics)
	for _, t := range v.State.Topics {
		for _, p := range t.Partitions {
			s.ClusterPartitions++
			if p.Leader == api.NoBroker || !v.Alive[p.Leader] {
				s.ClusterOffline++
			}
			if p.Moving() {
				s.ClusterMoving++
			}
		}
	}
	for id := range v.State.Brokers {
		if v.Alive[id] {
			s.BrokersAlive++
		} else {
			s.BrokersAway++
		}
	}
	controller := b.node.Leader()
	s.Controller, s.MetadataLeader = controller == b.cfg.ID, controller != api.NoBroker
}
