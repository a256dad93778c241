// Package backup takes consistent backups of a cluster into the object store, and restores clusters and topics.
//
//	backups/<ID>.<cluster ID>        the manifest, written last; or a tombstone that keeps it from being written
//	<cluster ID>/backup/lock         the operation in progress
//	<cluster ID>/backup/data/<name>  log ranges and checkpoints, which later backups reuse
//
// A manifest also names objects of tiered storage. cut.go explains why a backup is consistent, and lock.go why no
// object that it needs is deleted. lists.go and scan.go explain why no operation holds a whole manifest in memory.
package backup

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/internal/base/bloom"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Config is what an Engine needs beside a Router.
type Config struct {
	// Store is nil if the broker has no object store.
	Store objectstore.Store
	// TempDir takes the temporary files of a large backup. If it is empty, the system's directory for them does.
	TempDir string
	// Now is the wall clock.
	Now func() time.Time
	// View is what restored partitions are placed by.
	View func() controller.View
	// CreateTopic validates the name of a restored topic.
	CreateTopic func(context.Context, api.CreateTopicRequest) (api.TopicDescription, error)
	// Modules check each cut, and adapt the settings of a restored topic.
	Modules *module.Set
}

// Engine is one broker's part in backups. Its operations work on any broker, and return *api.Error. Its goroutines
// belong to the Router.
type Engine struct {
	route *route.Router
	cfg   Config
	log   hclog.Logger

	operations sync.Map // the keys are the IDs of the locks that this broker holds or is taking
	problems   sync.Map // why a restored topic still depends on its backup, by topic ID
	meters     sync.Map // the keys are the running meters; the value is the backupPartition of a download, or nil
	restoring  cached[*manifest]
	referenced cached[*bloom.Filter]

	mu      sync.Mutex
	session *session // of the latest attempt at a cut
}

// New returns an Engine. It answers other brokers from Serve on.
func New(r *route.Router, cfg Config) *Engine {
	return &Engine{route: r, cfg: cfg, log: r.Logger.Named("backup")}
}

// Serve answers other brokers, and completes restores while this broker is the controller.
func (e *Engine) Serve() {
	methodStep.Handle(e.route.Peers, route.Coded(e.route, e.onStep))
	methodHoldsLock.Handle(e.route.Peers, func(_ context.Context, id string) (bool, error) {
		_, holds := e.operations.Load(id)
		return holds, nil
	})
	if e.cfg.Store != nil {
		e.route.Go(e.finishRestores)
	}
}

func (e *Engine) clusterID() string { return e.route.Metadata.Latest().ClusterID }

func (e *Engine) checkStore() error {
	if e.cfg.Store == nil {
		return api.Errorf(api.CodePolicyViolation, "backups need an object store: start broker %d with --object-store",
			e.route.ID)
	}
	return nil
}

func (e *Engine) checkLevel() error {
	level, err := e.route.Level(feature.Backup, api.CodeControllerNotAvailable)
	if err == nil && level < feature.Backup {
		err = api.Errorf(api.CodePolicyViolation,
			"backups need feature level %d and the cluster has %d: upgrade all brokers first", feature.Backup, level)
	}
	return err
}

// List calls List with the broker's store.
func (e *Engine) List(ctx context.Context) ([]Info, error) {
	if err := e.checkStore(); err != nil {
		return nil, err
	}
	return List(ctx, e.cfg.Store)
}

// Verify is the function Verify with the broker's store, and with this cluster's meaning of Latest.
func (e *Engine) Verify(ctx context.Context, id string) (Info, error) {
	if err := e.checkStore(); err != nil {
		return Info{}, err
	}
	m, err := e.load(ctx, id)
	if err != nil {
		return Info{}, coded(err)
	}
	progress, stop := e.track(storage.KindVerify, m.info.ID, "")
	defer stop()
	return m.verifyAll(ctx, e.cfg.Store, progress)
}
