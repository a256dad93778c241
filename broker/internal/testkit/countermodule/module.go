// Package countermodule is a complete, minimal module: one replicated counter. Only tests add it to a broker.
package countermodule

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/replicated"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// Topic replicates the counter.
const Topic = "__flotilla_counter"

// Operations are called with ops.Invoke.
type Operations interface {
	// Add adds to the counter, and returns its new value. This broker must lead the counter's partition.
	Add(context.Context, uint64) (uint64, error)
}

// A command is the amount to add, and a checkpoint is the counter. Both have the same encoding.
var definition = &replicated.Definition[uint64, *uint64]{
	Name: "the counter", New: func() *uint64 { return new(uint64) }, Parse: decode, Encode: encode, Decode: decode,
	Step: func(counter, amount *uint64) any {
		*counter += *amount
		return *counter
	},
}

// format is the first byte. A partition accepts commands that begin with 0x80 to 0xEF.
const format = 0x80

func encode(n *uint64) []byte { return binary.BigEndian.AppendUint64([]byte{format}, *n) }

func decode(data []byte) (*uint64, error) {
	if len(data) != 9 || data[0] != format {
		return nil, wire.ErrNewerFormat
	}
	return new(binary.BigEndian.Uint64(data[1:])), nil
}

// counterService implements service.Service. Its leader keeps nothing beside the replicated state.
type counterService struct{ machine service.Machine }

func (s counterService) Machine() service.Machine { return s.machine }
func (counterService) LeaderStart() error         { return nil }
func (counterService) LeaderStop()                {}
func (counterService) TopicsChanged()             {}

// Module implements module.Module and Operations.
type Module struct {
	module.NoReaders // the module reads no topic

	host    *module.Host
	applied atomic.Uint64 // the counter in this broker's replica
}

// New returns the module.
func New() *Module { return &Module{} }

// Add implements Operations.
func (m *Module) Add(ctx context.Context, amount uint64) (uint64, error) {
	if m.host.Route.Metadata.Latest().Topic(Topic) == nil {
		if err := m.host.CreateStateTopic(ctx, Topic); err != nil && api.CodeOf(err) != api.CodeTopicAlreadyExists {
			return 0, err
		}
	}
	leader, err := m.host.Route.LedHere(ctx, api.TopicPartition{Topic: Topic})
	if err != nil {
		return 0, err
	}
	result, err := leader.Propose(ctx, encode(&amount))
	if refusal, ok := result.(error); ok {
		return 0, refusal
	}
	counter, _ := result.(uint64)
	return counter, err
}

// State is the counter's topic.
func (m *Module) State() module.State {
	return module.State{Topic: Topic, NewService: func(*replicas.Replica) service.Service {
		return counterService{replicated.New(definition, func(counter *uint64) { m.applied.Store(*counter) })}
	}}
}

// Status reports the counter unless it is 0.
func (m *Module) Status() (status module.Status) {
	if n := m.applied.Load(); n > 0 {
		status.Warnings = []string{fmt.Sprintf("the counter is at %d", n)}
	}
	return status
}

// Operations returns Operations.
func (m *Module) Operations() any { return m }

// Open keeps the host.
func (m *Module) Open(h *module.Host) { m.host = h }

// Start does nothing, because the module has no goroutines.
func (*Module) Start() {}

// Flush does nothing, because callers wait for each change.
func (*Module) Flush(context.Context) {}

// Stop has nothing to undo.
func (*Module) Stop() {}

// Close has nothing to undo.
func (*Module) Close() {}

// CheckCut accepts every cut, because the counter does not depend on the metadata.
func (*Module) CheckCut(_, _ *metadata.State) error { return nil }

// AdaptCopy keeps the settings, because the module has none.
func (*Module) AdaptCopy(module.Copy) {}

// Copier is nil, because the counter depends on no topic.
func (*Module) Copier() module.Copier { return nil }

// Unmirrored lists nothing, because the counter depends on no topic.
func (*Module) Unmirrored(context.Context, []*metadata.Topic) ([]module.Item, error) { return nil, nil }

// CheckTenantDeletion accepts every deletion, because the counter belongs to no tenant.
func (*Module) CheckTenantDeletion(context.Context, tenancy.Key) error { return nil }

// CheckGrowth accepts all growth, because the counter depends on no topic.
func (*Module) CheckGrowth(context.Context, *metadata.Topic, bool) error { return nil }

// Inherits is false, because there are no subscriptions.
func (*Module) Inherits(*metadata.Topic) bool { return false }

// FinishGrowth has no subscriptions to copy.
func (*Module) FinishGrowth(context.Context, *metadata.Topic) error { return nil }

// KeepsHistory is false, because the module reads no topic.
func (*Module) KeepsHistory(*metadata.State, *metadata.Topic) bool { return false }
