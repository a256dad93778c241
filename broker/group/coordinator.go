package group

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition/wallclock"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Coordinator serves the members of one coordinator partition's groups while this broker leads it: it is the
// partition's service.Service for consumer groups. Its methods may be called from many goroutines.
type Coordinator struct {
	*service.Leadership[term]
	cfg      Config
	settings Settings
	limits   Limits
	logger   hclog.Logger

	now func() time.Time // the wall clock; a seam
}

// NewCoordinator returns a coordinator that does not lead yet: all calls fail with CodeNotCoordinator.
func NewCoordinator(cfg Config) (*Coordinator, error) {
	if cfg.Partition == nil || cfg.Machine == nil || cfg.Partitions == nil || cfg.Identify == nil {
		return nil, errors.New("group coordinator: Partition, Machine, Partitions and Identify are required")
	}
	if err := cfg.Settings.Validate(); err != nil {
		return nil, err
	}
	if cfg.Guard == nil {
		cfg.Guard = new(wallclock.Guard)
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.Rebalanced == nil {
		cfg.Rebalanced = func() {}
	}
	if cfg.Topics == nil {
		cfg.Topics = func() []string { return nil }
	}
	if cfg.MayDescribe == nil {
		cfg.MayDescribe = func(_, _, _ string) bool { return true }
	}
	if cfg.GroupSettings == nil {
		cfg.GroupSettings = func(string) GroupSettings { return DefaultGroupSettings }
	}
	if cfg.StreamsSettings == nil {
		cfg.StreamsSettings = func(string) StreamsSettings { return defaultStreamsSettings }
	}
	if cfg.Level == nil {
		cfg.Level = func() feature.Level { return feature.Oldest }
	}
	if cfg.NewID == nil {
		cfg.NewID = randomID
	}
	s := cfg.Settings.withDefaults()
	c := &Coordinator{
		cfg: cfg, now: time.Now,
		settings: s,
		limits: Limits{GroupsMax: pool.Ceiling(s.GroupsMax), MembersMax: s.MembersMax, OffsetsMax: s.OffsetsMax,
			StateBytesMax: estimateFactor * pool.Ceiling(s.StateBytesMax)},
		logger: cfg.Logger.With("partition", cfg.Partition.Name()),
	}
	c.Leadership = service.NewLeadership(cfg.Partition, c.begin)
	c.follow()
	cfg.Guard.Believe(c.now(), time.Now())
	return c, nil
}

func randomID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// Machine implements service.Service.
func (c *Coordinator) Machine() service.Machine { return c.cfg.Machine }

// TopicsChanged implements service.Service. It has the assigner look for groups whose assignment does not fit the
// topics any more. That look reads all groups.
func (c *Coordinator) TopicsChanged() {
	if t, err := c.Current(); err == nil {
		t.assigner.lookAtTopics(lookForAll)
	}
}

// lead returns the running term: CodeNotCoordinator without one, CodeCoordinatorNotAvailable if the machine has
// stopped.
func (c *Coordinator) lead() (*term, error) {
	t, err := c.Current()
	if err != nil {
		return nil, err
	}
	if err := c.cfg.Machine.err(); err != nil {
		return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "%s: %w", c.cfg.Partition.Name(), err)
	}
	return t, nil
}
