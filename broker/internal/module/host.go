package module

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/groups"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/queues"
	"github.com/flotilla-log/flotilla/broker/records"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/topics"
	"github.com/flotilla-log/flotilla/broker/transactions"
)

// Host has the parts of the broker that modules build on. None of them checks ACLs or quotas.
type Host struct {
	Route        *route.Router
	Topics       *topics.Topics
	Records      *records.Log
	Queues       *queues.Queues
	Groups       *groups.Groups
	Transactions *transactions.Transactions
	Coordinators *coordinators.Finder
	Validator    Validator
	Metrics      *metrics.Set
	Modules      *Set

	// Version is the program's version.
	Version string
	Memory  memlimit.Plan
	// MaxMessageBytes is the most that a topic may allow, and MaxBatchBytes returns what one topic allows.
	MaxMessageBytes int
	MaxBatchBytes   func(topicID [16]byte) int
	SuperUsers      []api.Principal
	// StateReplicas returns the replication factor of a new internal topic.
	StateReplicas func() int16

	// Believed is the clock for expiry. It follows no jump ahead, and is zero while a restore has paused expiry.
	Now, Believed func() time.Time
	// Reachable reports whether a broker is alive and its connection has not failed.
	Reachable func(api.BrokerID) bool
	// Presence tells a slow broker from one that is dead or cut off. Leaders end leases and release names by it.
	Presence presence.Func
	// Reach is Presence for the holder of a lease. A broker to which this one cannot connect is absent even if heard.
	Reach presence.Func
	// AlterGroup changes the settings of a group or subscription. It checks no ACLs.
	AlterGroup func(context.Context, api.AlterGroupRequest) error
	// AllowsWill applies the current ACLs to the will of a user's MQTT session.
	AllowsWill func(user, topic string) bool
	// RoutesWill reports whether such a will may also go to a routing key of amq.topic.
	RoutesWill func(user, key string) bool
	// Authority returns the ACLs in force, or nil if the broker applies none.
	Authority func() ops.Authority
	// Guarded reports whether the broker applies ACLs.
	Guarded func() bool
	// PushPaused returns the reason why a subscription must not be pushed, or "" if there is none.
	PushPaused func(s *metadata.State, subscription, topic string) string
	// RunWhenReady runs a loop once the broker is ready, and again after a panic. The loop's context ends before
	// Lifecycle.Stop, and the broker waits for the loop after Lifecycle.Close.
	RunWhenReady func(name string, loop func(context.Context))
}

// CreateStateTopic creates a State.Topic and waits for its leader. A minority of its replicas may be offline. If the
// topic exists, the error has api.CodeTopicAlreadyExists.
func (h *Host) CreateStateTopic(ctx context.Context, name string) error {
	req := api.CreateTopicRequest{Name: name, Partitions: 1, ReplicationFactor: h.StateReplicas()}
	return h.Topics.CreateInternal(ctx, req, metadata.KindCoordinator)
}
