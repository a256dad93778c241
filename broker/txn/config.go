package txn

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition/wallclock"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Settings are the coordinator's choices, under Kafka's names where Kafka has them. Zero means the default. Only
// proposers read them: what the state machine needs travels in each command.
type Settings struct {
	// TimeoutMax (transaction.max.timeout.ms) bounds what producers may ask for. Default 15 min.
	TimeoutMax time.Duration
	// Retention (transactional.id.expiration.ms) is how long an ID without a transaction is remembered after its last
	// use. Default 7 days.
	Retention time.Duration
	// StateBytesMax bounds the memory of all transactional IDs of this coordinator partition, estimated, in bytes.
	// Default 64 MiB. Tenants and users share it, and half as much again is a reserve for those who hold little. What
	// would exceed a share is refused with CodeStorageFull; transactions can still be ended. Near the limit, the unused
	// IDs of the largest holders are forgotten early.
	StateBytesMax int64
}

// The defaults of Settings, which are Kafka's.
const (
	DefaultTimeoutMax = 15 * time.Minute
	DefaultRetention  = 7 * 24 * time.Hour
)

func (s Settings) withDefaults() Settings {
	if s.TimeoutMax == 0 {
		s.TimeoutMax = DefaultTimeoutMax
	}
	if s.Retention == 0 {
		s.Retention = DefaultRetention
	}
	if s.StateBytesMax == 0 {
		s.StateBytesMax = 64 << 20
	}
	return s
}

// Marker ends a transaction in one partition.
type Marker struct {
	Participant
	ProducerID int64
	Epoch      int16
	Commit     bool
	// CoordinatorEpoch is the Raft term of the coordinator. A partition refuses what comes from an earlier one.
	CoordinatorEpoch int32
	// Number is the transaction's. A partition refuses a marker for an earlier transaction than the one that is open
	// there.
	Number uint64
}

// Config is what a Coordinator needs.
type Config struct {
	// Partition is the coordinator partition. Required.
	Partition service.Partition
	// Machine is the service's state machine on this broker. Required.
	Machine *Machine
	// NewProducerID allocates a producer ID that nobody has had. Required.
	NewProducerID func(ctx context.Context) (int64, error)
	// Mark writes markers, all at the same time, and returns when all of them are durable, however long that takes. A
	// partition that is gone needs none, and one that went on has had its own. The error says that ctx ended before.
	// Required.
	Mark func(ctx context.Context, markers []Marker) error
	// MemoryBytes lowers Settings.StateBytesMax to what the broker's memory allows. It is called when a term begins,
	// and may be nil.
	MemoryBytes func() int64
	// Pool is the memory that all coordinators of the broker share: see NewPool. It may be nil.
	Pool *pool.Replicated
	// MemoryRoom returns the bytes by which all state of the broker may still grow. It may be nil.
	MemoryRoom func() int64
	// Internal reports whether an ID is a broker's own. Such IDs serve all tenants, so no share limits them. nil: none is.
	Internal func(id string) bool
	// Reserved reports whether only brokers use an ID, also if it is on behalf of one client. nil: none is.
	Reserved func(id string) bool
	// Level is the cluster's feature level; nil: the oldest. It must be quick.
	Level func() feature.Level
	// ClockChecked reports whether the broker has compared its clock with those of the other brokers. Nothing expires
	// by age before that. nil: it has.
	ClockChecked func() bool
	// Guard watches time.Now, for the whole broker. nil: the coordinator has its own.
	Guard    *wallclock.Guard
	Settings Settings
	Logger   hclog.Logger
}

func (c Config) validate() error {
	if c.Partition == nil || c.Machine == nil || c.NewProducerID == nil || c.Mark == nil {
		return errors.New("transaction coordinator: Partition, Machine, NewProducerID and Mark are required")
	}
	return nil
}
