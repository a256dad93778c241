package broker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/preauth"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
)

// serve starts a server for each protocol that has a listener.
func (b *Broker) serve(context.Context) error {
	memory := server.NewBudget(b.cfg.Memory.RequestBytes)
	memory.DrawOn(b.memoryTotal, pool.Buffer, memlimit.RequestsMin)
	unauthenticated := &preauth.Limiter{MaxBytes: cmp.Or(int(b.plan().Unauthenticated), preauth.BytesPerBroker)}
	batching := b.batchingPolicy()
	b.fronts = map[*server.Protocol]*server.Server{}
	for _, l := range b.listeners {
		p := l.protocol
		if b.fronts[p] != nil {
			continue
		}
		b.metrics.AddTask(p.Name)
		b.fronts[p] = server.NewServer(server.Config{
			Name: p.Name, Access: b.access(p.Name), Logins: b.loginsOfClients(), Gate: b.gate, Panics: b.panics,
			Logger: b.log.Named(p.Name), OnRequest: b.metrics.Requests(p.Name), Plan: b.plan(), Batching: batching,
			Memory: memory, Unauthenticated: unauthenticated, Proxies: b.cfg.TrustedProxies, Protect: b.protection(l),
			ConnectTenant: b.tenantLimits.Connect, Refused: b.audit.Refused, RefusedConnection: b.audit.RefusedConnection,
			Buffers: b.buffers, OpenFiles: b.descriptors.Limit(),
		})
		flags, err := b.cfg.flagsOf(p)
		if err == nil {
			err = p.Start(b.fronts[p], b.host(flags))
		}
		if err != nil {
			return fmt.Errorf("starting the %s listener: %w", p.Title, err)
		}
	}
	b.servers.Store(new(slices.Collect(maps.Values(b.fronts))))
	b.watchPools(memory, unauthenticated)
	b.watchMemory()
	for _, l := range b.listeners {
		b.wg.Go(func() {
			if err := b.fronts[l.protocol].Serve(l.name, l.socket); err != nil && l.protocol == console.Protocol {
				b.log.Error("metrics are no longer served", "error", err) // no reason to stop serving records
			} else if err != nil {
				b.fail(err)
			}
		})
	}
	return nil
}

func (b *Broker) host(flags *pflag.FlagSet) server.Host {
	c := &b.cfg
	return server.Host{
		Flags: flags, ID: c.ID, DataDir: c.DataDir, AdvertiseHost: c.AdvertiseHost,
		MaxMessageBytes: c.Memory.MaxMessageBytes, FetchBytes: c.Memory.FetchBytes, MaxBatchBytes: b.maxBatchBytes,
		AppendTimeout: c.Timing.AppendTimeout, SessionLifetime: c.SessionLifetime, Level: b.route.Level,
		Now: c.Seams.Now, Believed: b.believedNow, ShuttingDown: b.stopping.Load, Unchecked: b, TopicName: b.TopicName,
		Catalog: b.currentCatalog, CaughtUp: b.CaughtUp, Version: c.Version, Addr: b.Addr, FullDisks: b.fullDisks,
		CheckDisk: b.checkDisk, UnattendedPulsarState: b.unattendedPulsarState,
		Secured: b.guarded(), LocalCatalog: func() catalog.Catalog { return b.route.Metadata.Latest().Catalog },
		AddrOf: b.addrOf, ExpiresAtOnce: b.expiresAtOnce, LimitsBatches: b.limitsBatches, FollowTopics: b.followTopics,
		TopicTraits: b.topicTraits, RenewsLocks: b.renewsLocks, IgnoredSettings: metadata.CompatibilitySettings(),
		CertificateExpires: b.certificateExpires,
		Metrics: func(rest http.Handler) http.Handler {
			b.metrics.Look(b)
			return b.withProbes(metrics.FilteredHandler(b.metrics, b.seesTenantMetrics,
				metrics.Options{Pages: rest, Profiles: c.Profiles, Logger: b.log.Named("metrics"), Panics: b.panics}))
		},
	}
}

// seesTenantMetrics reports whether a scrape includes tenants, which needs DESCRIBE on the cluster.
func (b *Broker) seesTenantMetrics(r *http.Request) bool {
	who, _ := api.PrincipalFrom(r.Context())
	caller := api.Caller{Principal: who, Host: server.HostOf(r.RemoteAddr), Listener: console.Listener}
	allowed := b.fronts[console.Protocol].Access(caller).AuthorizedOperations(api.ResourceCluster, api.ClusterName)
	return allowed&(1<<api.OpDescribe) != 0
}

// currentCatalog is a catalog.Source.
func (b *Broker) currentCatalog(ctx context.Context) (catalog.Catalog, error) {
	s, err := b.route.UpToDate(ctx)
	if err != nil {
		return catalog.Catalog{}, err
	}
	return s.Catalog, nil
}

// setServing sets what health checks answer.
func (b *Broker) setServing(serving bool) {
	for _, s := range b.fronts {
		s.SetServing(serving)
	}
}

// stopFronts stops all servers at the same time. Requests in progress have the grace period to finish.
func (b *Broker) stopFronts(ctx context.Context, grace time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range b.fronts {
		wg.Go(func() { s.Stop(ctx) })
	}
	wg.Wait()
}

func (b *Broker) expiresAtOnce(topicID [16]byte, timestampMs int64) bool {
	name, _ := b.TopicName(topicID)
	s := b.route.Metadata.Latest()
	t := s.Topic(name)
	if t == nil {
		return false
	}
	c := s.LogConfig(t, b.route.ID)
	byTimestamp := c.Deletes && c.RetentionAge >= 0 && !c.LogAppendTime
	return byTimestamp && timestampMs < b.cfg.Seams.Now().Add(-c.RetentionAge).UnixMilli()
}

func (b *Broker) maxBatchBytes(topicID [16]byte) int {
	name, _ := b.TopicName(topicID)
	if s := b.route.Metadata.Latest(); s.Topic(name) != nil {
		return s.TopicConfig(s.Topic(name), b.route.ID).MaxMessageBytes
	}
	return b.cfg.Memory.MaxMessageBytes
}
