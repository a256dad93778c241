// Package admin implements the administrative parts of api.Broker: cluster status and operations, settings, users,
// ACLs, quotas and diagnostics. It also gives the other parts the settings and rules that are in effect.
package admin

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/internal/health"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/readiness"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// API is what clients reach of an Admin.
type API interface {
	api.Cluster
	api.Configs
	api.Diagnosis
	api.History
	api.Permissions
	api.Quotas
	api.Replicas
	api.Users
	ListClients(ctx context.Context) (api.ClientList, error)
}

// Settings are the values that apply unless the metadata overrides them. See the fields of broker.Config.
type Settings struct {
	AutoCreateTopics, AutoBalanceLeaders, RebuildDiffering bool

	CatchUpBytesPerSecond, CompactionBytesPerSecond, ScrubBytesPerSecond int64

	DefaultPartitions        int32
	DefaultReplicationFactor int16
}

// Config describes the broker. Only RecentLog may be nil.
type Config struct {
	// Settings are as configured, and Defaults as built in. FixedSettings cannot change at run time.
	Settings
	Defaults      Settings
	FixedSettings func() []api.BrokerSetting

	Version, DataDir string
	FS               vfs.FS
	BootstrapExpect  int
	MaxMessageBytes  int
	SuperUsers       []api.Principal
	Guarded          bool // ACLs are enforced

	Identity  *metadata.Identity
	Gate      *readiness.Gate
	Metrics   *metrics.Set
	RecentLog func() []byte

	// View combines the metadata with gossip. Answers also considers broken connections.
	View    func() controller.View
	Answers func(api.BrokerID) bool
	// Health returns what brokers have reported about their disks and links.
	Health func() health.View
	// Clients lists this broker's connections.
	Clients func() []server.ClientInfo
	// DeleteUserLimits deletes the RabbitMQ limits of a user, which are not in the metadata.
	DeleteUserLimits func(ctx context.Context, user string) error
	// Retired is that of auth.Authenticator.
	Retired func(user string, m api.Mechanism, storedKey []byte) bool
	// LocalProblems lists what is wrong with this broker, for a caller that has the given incarnation on record.
	LocalProblems func(ctx context.Context, incarnation string) ([]api.PartitionProblem, error)
}

// Admin belongs to one broker. It has no goroutines, and is safe for concurrent use after Init.
type Admin struct {
	cfg    Config
	route  *route.Router
	node   *metadata.Node
	rules  atomic.Pointer[rulesAt]
	limits atomic.Pointer[limitsAt]
	pushes pushIndex

	described described
	rulesMu   sync.Mutex // held while rules are built
}

// Init must precede all other calls. Parts that start before the metadata may hold the Admin's methods already.
func (ad *Admin) Init(r *route.Router, cfg Config) { ad.cfg, ad.route, ad.node = cfg, r, r.Metadata }
