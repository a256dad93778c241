package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/groups"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/load/usage"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queues"
	"github.com/flotilla-log/flotilla/broker/records"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/topics"
	"github.com/flotilla-log/flotilla/broker/transactions"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/partition/stable"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog/journal"
)

// Start locks the data directory, brings all parts up and returns when the listeners accept requests; the broker may
// then still be waiting for its cluster (see Ready). On an error everything is closed again. ctx bounds the start only.
// Shutdown and Kill may be called meanwhile: they end the start, with ErrStopped, and wait for that.
//
// The order: what can refuse the start for a mistake of the operator comes first (directory, identity, ports), then
// each part after those it calls. Peers may connect from the transport's step on; groups that are not open yet refuse
// them and are asked again.
func (b *Broker) Start(ctx context.Context) error {
	ctx, end, err := b.life.begin(ctx)
	if err != nil {
		return fmt.Errorf("broker %d: %w", b.cfg.ID, err)
	}
	defer end()
	for _, step := range []func(context.Context) error{
		b.serveHealth,
		b.openDataDir,
		b.openSecurity,
		b.openSecretKeys,
		b.openLogins,
		b.openAudit,
		b.openTracing,
		b.openBucket,
		b.openIcebergCatalog,
		b.listen,
		// What a crash left in the journal goes into the replicas' files before anybody reads them.
		b.openJournal,
		// Votes before anything that could vote.
		b.openStable,
		b.openTransport,
		b.openMetadata,
		b.openFence,
		b.openAdmin,
		b.openSecrets,
		b.openServices,
		b.openBackups,
		b.openModules,
		b.openTiering,
		// The replicas on this disk open at once; they need nobody's word for it.
		b.openReplicas,
		b.startTiering,
		b.openLoad,
		// Gossip brings events, which the parts before it must be there for.
		b.startGossip,
		b.startController,
		b.startModules,
		b.openTenantLimits,
		b.openStorageAdmin,
		b.openMirrors,
		b.openGrowth,
		b.openReclaim,
		b.openRecovery,
		b.serve,
		b.watchHealth,
	} {
		if err := step(ctx); err != nil { // it says which part it comes from
			return b.unwind(err)
		}
		if err := b.life.goOn(); err != nil {
			return b.unwind(err)
		}
	}
	b.up.Store(true)
	b.admin.Serve()
	b.wg.Go(b.becomeReady)
	b.wg.Go(b.awaitCaughtUp)
	b.wg.Go(b.watchSecurity)
	b.wg.Go(b.remember)
	b.replicas.Tend()
	b.records.Serve()
	b.groups.Serve()
	b.transactions.Serve()
	b.queues.Serve()
	b.backups.Serve()
	return nil
}

// unwind closes what a start that ends early has opened.
func (b *Broker) unwind(err error) error {
	b.stopFronts(context.Background(), 0)
	b.stopAll()
	if stopped := b.life.goOn(); stopped != nil && !errors.Is(err, ErrStopped) {
		err = errors.Join(stopped, err)
	}
	return fmt.Errorf("broker %d: %w", b.cfg.ID, err)
}

func (b *Broker) openDataDir(ctx context.Context) error {
	b.descriptors.Greet()
	lock, err := lockDataDir(b.cfg.Seams.FS, b.cfg.DataDir)
	if err != nil {
		return err
	}
	b.closers = append(b.closers, func() { _ = lock.Close() })
	if err := b.migrateDataDir(ctx); err != nil {
		return err
	}
	if err := checkDataDir(b.cfg.Seams.FS, b.cfg.DataDir); err != nil {
		return err
	}
	if b.identity, err = metadata.OpenIdentityOn(b.cfg.Seams.FS, b.cfg.DataDir, b.cfg.ID); err != nil {
		return err
	}
	if err := b.identity.CheckNotLost(); err != nil {
		return err
	}
	return b.cfg.Seams.Levels.Check(b.identity.Level())
}

func (b *Broker) openJournal(context.Context) error {
	j, err := journal.Open(journal.Options{
		FS: b.disk.FS(b.cfg.Seams.PartitionFS), Root: filepath.Join(b.cfg.DataDir, partitionsDir),
		JournalFS: b.scheduler.JournalFS(b.disk.FS(b.cfg.Seams.FS)),
		Path:      filepath.Join(b.cfg.DataDir, journalFile), Bytes: b.cfg.JournalBytes,
		OnFailure: func(err error) { b.fail(fmt.Errorf("storing records: %w", err)) }, OnSync: b.metrics.DiskSynced,
		BufferBytes: b.cfg.Memory.TailCacheBytes / 8, Writers: b.parallelism(), MaxBytes: b.journalMaxBytes(),
		OnWriteError: func(path string, err error) {
			b.log.Error("writing journaled records to their segment; the broker stops if the journal fills up first",
				"file", path, "error", err)
		},
	})
	if errors.Is(err, journal.ErrDamaged) {
		return fmt.Errorf("%w: this broker's replicas may have lost recent records and cannot rejoin safely: empty the "+
			"whole data directory; the broker rejoins as a new one, and its replicas are rebuilt from the others",
			err)
	}
	if err != nil {
		return err
	}
	if reason := j.PerFileReason(); reason != "" {
		b.log.Info("the journal syncs files one by one", "reason", reason)
	}
	b.files = j
	b.closers = append(b.closers, b.closeJournal)
	return nil
}

// journalMaxBytes is at most a quarter of the memory limit. What the journal holds is dirty in the page cache, which
// counts towards a container's limit. After a rollback, older releases also read the whole journal into memory.
func (b *Broker) journalMaxBytes() int64 {
	const most = 256 << 20
	if b.cfg.Seams.JournalMaxBytes != 0 || b.cfg.JournalBytes != journal.DefaultBytes {
		return b.cfg.Seams.JournalMaxBytes
	}
	if limit := b.cfg.Memory.LimitBytes; limit > 0 {
		return min(most, limit/4)
	}
	return most
}

func (b *Broker) closeJournal() {
	if b.killed.Load() {
		b.files.Abandon()
	} else if err := b.files.Close(); err != nil {
		b.log.Warn("closing the journal; the next start replays it", "error", err)
	}
}

func (b *Broker) openStable(context.Context) error {
	s, err := stable.OpenWith(stable.Options{
		Path: filepath.Join(b.cfg.DataDir, stableFile), Logger: b.log.Named("stable"),
		FS: b.scheduler.JournalFS(b.disk.FS(b.cfg.Seams.FS)),
		// Without votes on the disk no group of this broker can go on.
		OnFailure: func(err error) { b.fail(fmt.Errorf("storing terms and votes: %w", err)) },
	})
	if errors.Is(err, stable.ErrDamaged) {
		return fmt.Errorf(
			"%w: this broker's replicas have lost their votes and cannot rejoin safely: empty the whole data directory; "+
				"the broker rejoins as a new one, and its replicas are rebuilt from the others",
			err)
	}
	if err != nil {
		return err
	}
	b.stable = s
	b.closers = append(b.closers, func() { _ = s.Close() })
	return nil
}

// parallelism is the number of data connections to each peer, and of the goroutines that write the journal's buffers.
// One for every four cores keeps each well below a core. More connections would share fewer writes.
func (b *Broker) parallelism() int { return cmp.Or(b.cfg.Seams.Parallelism, runtime.GOMAXPROCS(0)/4) }

func (b *Broker) openTransport(context.Context) error {
	cfg := transport.Config{
		Local: metadata.ServerAddress(b.cfg.ID), ClusterID: b.identity.ClusterID, Learned: b.identity.Learn,
		Pledged: b.identity.Pledged, Migrated: b.inMigratedCluster, MayPrioritize: b.mayPrioritize,
		Incarnation: b.identity.Incarnation(), Banned: b.bansPeer, OnBanned: b.onBanned,
		Listener: b.peerLn, Dial: b.cfg.Seams.DialPeer, Resolve: b.resolve, Alive: b.peerAlive,
		Logger:                b.log.Named("transport"),
		CatchUpBytesPerSecond: b.cfg.CatchUpBytesPerSecond,
		DataConnections:       b.parallelism(),
		Buffers:               b.buffers,

		MaxQueuedBytes: b.plan().ReplicationIn, MaxSendBytes: b.plan().ReplicationOut, MaxCallBytes: b.plan().PeerCalls,
	}
	if b.security != nil {
		cfg.Security = b.security
	}
	t, err := transport.New(cfg)
	if err != nil {
		return err
	}
	b.transport = t
	b.closers = append(b.closers, func() { _ = t.Close() })
	b.handleCalls()
	return nil
}

func (b *Broker) openMetadata(context.Context) error {
	refusals := new(pool.Refusals)
	n, err := metadata.Open(metadata.Config{
		Dir: filepath.Join(b.cfg.DataDir, metadataDir), Identity: b.identity, Transport: b.transport,
		Stable:     b.stable.Group(metadata.Group),
		Stores:     b.cfg.Seams.MetadataStores,
		Levels:     b.cfg.Seams.Levels,
		Refusals:   refusals,
		FirstUser:  b.firstUser,
		SecretKeys: &b.secretKeys,
		Restore:    b.cfg.RestoreFrom != "",
		Timing: metadata.Timing{
			Heartbeat: b.cfg.Timing.MetadataHeartbeat, SnapshotEvery: b.cfg.Seams.MetadataSnapshotEvery,
		},
		OnFailure: func(err error) { b.fail(fmt.Errorf("metadata: %w", err)) },
		Logger:    b.log.Named("metadata"),
		OnWrite:   b.beginMetadataWrite,
	})
	if err != nil {
		return err
	}
	self := n.Latest().Brokers[b.cfg.ID]
	b.node, b.sameAddr = n, self != nil && self.PeerAddr == b.peerAddr
	b.nodeRef.Store(n)
	t := b.cfg.Timing
	b.route = route.New(route.Config{
		ID: b.cfg.ID, Metadata: n, Peers: b.calls, Logger: b.log, Panics: b.panics, Refusals: refusals,
		Replicas: func() *replicas.Manager { return b.replicas },
		Self:     b.self, Alive: b.isAlive, Synced: b.gate.IsOpen, Stopping: b.stopping.Load, Go: b.wg.Go, Context: b.ctx,
		CallTimeout: t.CallTimeout, AppendTimeout: t.AppendTimeout, LeaderWait: t.LeaderWait,
		SyncWait: b.cfg.Seams.SyncWait, Unavailable: b.endsLeases, Closed: b.isClosed, LinkFailed: b.linkFailed,
		ToldLeader: b.toldLeader,
	})
	b.closers = append(b.closers, b.closeMetadata, b.route.Close)
	return nil
}

// openServices makes what runs on partitions, before there are any.
func (b *Broker) openServices(context.Context) error {
	b.topics = topics.New(b.route, topics.Config{
		View: b.view, Problems: func(ctx context.Context) []api.PartitionProblem { return b.admin.Problems(ctx, b.view()) },
		Partitions: b.admin.DefaultPartitions, ReplicationFactor: b.admin.DefaultReplicationFactor,
		Describe: b.admin.DescribeSettings, CheckGrowth: b.checkGrowth, VerifyKeys: b.modules.KeyPlacer.VerifyPlacement,
		CheckAutoGrowth: b.checkAutoGrowth, Inherits: b.modules.Inherits, Reserved: b.modules.StateTopics(),
		MaxMessageBytes: b.cfg.Memory.MaxMessageBytes, CreateWait: b.cfg.Timing.CreateWait, HasObjectStore: b.objects != nil,
		CheckCompaction: func(ctx context.Context, topic string) error { return b.storage.CheckCompaction(ctx, topic) },
	})
	b.coordinators = coordinators.New(b.route, b.createCoordinators)
	b.transactions = transactions.New(b.route, transactions.Config{
		Coordinators: b.coordinators, NewProducerID: b.newProducerID, HangingAfter: b.cfg.Timing.HangingAfter,
		Settings: txn.Settings{TimeoutMax: b.cfg.TransactionMaxTimeout, Retention: b.cfg.TransactionalIDExpiration},
		Guard:    &b.logGuard, Check: b.checkBatch, CheckKeys: b.modules.KeyPlacer.CheckPlacement,
		MemoryBytes: b.plan().Transactions,
	})
	b.producerMemory = records.NewProducerMemory(b.plan().Limit/16, b.log)
	b.producerMemory.Pool().DrawOn(b.memoryTotal)
	b.records = records.New(b.route, records.Config{
		Append: b.appendAdmitted, Fetched: b.countFetched, FetchBytes: b.cfg.Memory.FetchBytes,
		Rack: b.cfg.Rack, NoFollowerReads: b.cfg.NoFollowerReads, FetchedInRack: b.metrics.FetchedInRack,
		ReadBytes: b.plan().Reads, ReadAheadBytes: int(b.plan().ReadAhead), Check: b.checkBatch,
		DiskLimitsReads: b.scheduler.LimitsReads,
	})
	subscriptions := b.newSubscriptionPool()
	subscriptions.DrawOn(b.memoryTotal)
	b.exchangePressure(subscriptions)
	b.queues = queues.New(b.route, queues.Config{Now: b.cfg.Seams.Now, Append: b.records.AppendOnce,
		Guard: &b.logGuard, Sync: b.syncWithClock, OpenMax: b.cfg.Seams.QueueOpenMax, Believed: b.believedNow,
		Validate: b.modules.Validator.CheckMessages, Memory: subscriptions})
	b.groups = groups.New(b.route, groups.Config{
		Settings:     group.Settings{OffsetsRetention: b.cfg.OffsetsRetention, SessionTimeoutMin: b.cfg.MinSessionTimeout},
		Coordinators: b.coordinators, ListOffset: b.records.ListOffsetAnywhere, MayDescribe: b.admin.MayDescribe,
		Rebalanced:     b.metrics.Rebalances.Inc,
		DropShareGroup: b.queues.DropShareGroup,
		CheckReset:     b.checkOffsetsReset,
		Guard:          &b.logGuard,
		MemoryBytes:    b.plan().Groups,
	})
	b.connectStoredPools()
	b.served = served{b.records, b.topics, b.groups, b.transactions, b.queues, &b.admin}
	b.closers = append(b.closers, b.topics.Close, b.transactions.Close, b.queues.Close)
	return nil
}

func (b *Broker) openReplicas(context.Context) error {
	t := b.cfg.Timing
	m, err := replicas.New(replicas.Config{
		ID: b.cfg.ID, Incarnation: b.identity.Incarnation(), Dir: filepath.Join(b.cfg.DataDir, partitionsDir), FS: b.files,
		Peers:  b.calls,
		Stable: b.stable, Transport: b.transport, Metadata: b.node, Metrics: b.metrics, Logger: b.log, Now: b.cfg.Seams.Now,
		InflightBytes: b.cfg.Memory.InflightBytes, TailCacheBytes: b.cfg.Memory.TailCacheBytes, Decoders: b.plan().Decoders,
		DiskReserve: b.cfg.DiskReserve, Guard: &b.guard, Panics: b.panics, Remote: b.tiering.Remote,
		Timing: replicas.Timing{
			Heartbeat: t.Heartbeat, CallTimeout: t.CallTimeout, ReconcileEvery: t.ReconcileEvery,
			PreferredAfter: t.PreferredAfter, RetentionEvery: b.cfg.Seams.RetentionEvery,
		},
		ScrubEvery: b.cfg.Scrub.Every, ScrubRate: b.admin.ScrubRate, CompareEvery: b.cfg.CompareEvery,
		ScrubFS: b.cfg.Seams.FS, ScrubFile: filepath.Join(b.cfg.DataDir, scrubFile), Scheduler: b.scheduler,
		Compaction: replicas.Compaction{
			Every: b.cfg.Compaction.Every, MemoryBytes: b.cfg.Compaction.MemoryBytes, Rate: b.admin.CompactRate,
		},
		NewService: b.newService, MayOpen: b.descriptors.ForReplica, Error: b.route.Error,
		OpenBackup: b.backups.OpenPartition,
		Moved:      b.route.Notify, SettingsAltered: b.applyBrokerSettings,
		Synced: b.gate.IsOpen, SyncMetadata: b.syncWithClock, Alive: b.isAlive, BalancesLeaders: b.admin.BalancesLeaders,
		RebuildsDiffering: b.admin.RebuildsDiffering, Stopping: b.stopping.Load, Killed: b.killed.Load,
		TopicScopedServices: true, OpenProducerAccount: b.producerMemory.Open,
	})
	if err != nil {
		return err
	}
	b.replicas = m
	b.closers = append(b.closers, m.Close, b.records.Close) // reads end before their replicas close
	m.Start()
	if b.overload != nil {
		b.wg.Go(func() { b.yieldLogCache(b.ctx) })
	}
	return nil
}

func (b *Broker) startController(context.Context) error {
	cfg := controller.Config{
		Node: b.node, Members: b.membersNow, ReplaceAfter: b.cfg.ReplaceAfter,
		Now: b.cfg.Seams.Now, Logger: b.log.Named("controller"), Migrated: b.identity.Migrated(),
		Load: b.clusterLoad, BalancesLeaders: b.admin.BalancesLeaders, Refuse: b.refuseForgotten,
		Moved: b.metrics.LoadMoves(controller.LeaderForTraffic, controller.ReplicaForTraffic, controller.ReplicaForDisk),
		// A build pauses between its steps, so two would leave the disk idle for half of the time.
		MaxBuilding: 6,
	}
	if b.cfg.Timing.FastGossip {
		cfg.Grace, cfg.Tick = 2*time.Second, 200*time.Millisecond
	}
	c := controller.New(cfg)
	b.controller.Store(c)
	usage.Serve(b.route, c)
	b.runWhenReady("usage", func(ctx context.Context) { b.usage.Run(ctx, b.route, b.loads.Interval()) })
	b.closers = append(b.closers, c.Close)
	return nil
}
