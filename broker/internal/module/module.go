// Package module is the contract between the broker and a feature with state, such as MQTT or the schema registry.
//
// An operation must cover the state of every feature, or refuse and name what it would drop. So backups, mirrors,
// tenant deletion, partition growth and status know no feature by name. They ask the Set of all modules, which
// broker/modules.go lists. Module has no default implementation: a new method does not compile until each module
// has answered it. A module with nothing to contribute returns the zero value, and its comment says why.
//
//	module.go  what a module gives the broker
//	host.go    what a module gets from the broker
//	mirrors.go how a module's state follows another cluster
//	readers.go how a module lists and changes the readers of a topic
//	recoveries.go how a module's state agrees with the rest after a lost quorum
//	roles.go   duties that exactly one module has
//	set.go     all modules of one broker
package module

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
)

// Module is one feature on one broker. Its constructor starts nothing. The methods that are not part of Lifecycle may
// be called concurrently, and get the stored names of topics, which include the tenant's prefix.
type Module interface {
	Lifecycle
	Backups
	Mirrors
	Recoveries
	Growth
	ReaderSource

	// Operations returns the value in which ops.Invoke finds the module's operations. It is called once, after Start.
	Operations() any

	// CheckTenantDeletion refuses a deletion without force if the tenant has state that holds messages outside its
	// topics. The deletion is one metadata command, and its broker may crash right after it. So the module itself
	// must follow the metadata, and remove the state of tenants that no longer exist.
	CheckTenantDeletion(context.Context, tenancy.Key) error

	// KeepsHistory reports whether the module needs a queue's acknowledged records. A broker that is low on disk space
	// otherwise deletes them early. KeepsHistory must not block.
	KeepsHistory(*metadata.State, *metadata.Topic) bool

	// Status describes the module as this broker sees it. It must not block.
	Status() Status
}

// Lifecycle has the steps of a module, in their order. The broker calls each at most once, and never two at a time.
type Lifecycle interface {
	// Open runs before the replicas open, because they may hold the module's State. No replica may be used yet.
	Open(*Host)
	// Start runs when the replicas, gossip and the controller are up, and before clients connect. A broker whose start
	// fails may skip it.
	Start()
	// Flush runs in a graceful stop, after the listeners have closed. It stores what clients have sent without waiting
	// for an answer, and limits its own time.
	Flush(context.Context)
	// Stop undoes Start. The replicas are still open.
	Stop()
	// Close undoes Open. The replicas have closed, so the module's services are no longer called.
	Close()
}

// Backups is a module's part in backups and restores.
type Backups interface {
	// State says where the module replicates state outside the metadata. A backup has the metadata and the checkpoint
	// of every partition, so it covers all of that. State is called before Open.
	State() State
	// CheckCut returns an error if the metadata changed during a backup's cut in a way that may contradict the
	// partitions in the cut. The backup then makes another cut.
	CheckCut(before, after *metadata.State) error
	// AdaptCopy changes the settings of a topic that is being restored into a live cluster.
	AdaptCopy(Copy)
}

// Growth is a module's part in adding partitions to a topic. Rules that depend only on the metadata belong in package
// topicrules, because the metadata's state machine enforces them.
type Growth interface {
	// CheckGrowth returns why a topic must not get more partitions. If automatic is set, the question is whether the
	// topic may grow by itself, and a refusal is a metadata.GrowthConflict.
	CheckGrowth(ctx context.Context, t *metadata.Topic, automatic bool) error
	// Inherits reports whether the partitions that an operator adds must get the topic's subscriptions. Those that are
	// added automatically always do.
	Inherits(*metadata.Topic) bool
	// FinishGrowth gives the module's subscriptions to the partitions from t.Inheritance.Pending on. The controller
	// repeats it after a failure or a crash, so it must be idempotent.
	FinishGrowth(ctx context.Context, t *metadata.Topic) error
}

// State names the replicated services of a module. All fields are optional. The functions are called after Open.
type State struct {
	// Topic is an internal topic with one partition, on which the service from NewService runs. Clients cannot create a
	// topic with this name. The module creates it on first use, with Host.CreateStateTopic.
	Topic      string
	NewService func(*replicas.Replica) service.Service
	// NewCompanion returns a service for a partition with records. The stored format has room for one module's.
	NewCompanion func() queue.Companion
}

// Copy is a topic that is being restored into a live cluster, in which its original may still exist.
type Copy struct {
	Live     *metadata.State
	Original *metadata.Topic // as it is in the backup
	Name     string
	// Settings are those of the copy. They must attract no traffic that belongs to another topic.
	Settings map[string]string
}

// Item is a piece of a module's state.
type Item struct {
	// Topic is the topic that a mirror would copy the item with. It is empty if the item depends on several.
	Topic string
	// Kind and Name identify the item within the topic. An item without a name stands for all of its kind.
	Kind, Name string
	// Description names the item in a sentence: the Pulsar subscription "billing" of topic "orders".
	Description string
}

// Status is a module's part of the broker's status and metrics.
type Status struct {
	// Warnings appear in the status of the cluster. They do not affect its health.
	Warnings []string
	// Pools are the budgets that clients share. They appear in the metrics.
	Pools []pool.Usage
}
