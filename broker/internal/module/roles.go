package module

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Validator checks records against the schemas that their topic requires. In all methods the topic may be nil.
type Validator interface {
	// Validates reports whether a topic requires any schema.
	Validates(*metadata.Topic) bool
	// CheckBatch returns the check of one batch, or nil.
	CheckBatch(*metadata.Topic) partition.Check
	// CheckMessages returns nil, or an error or nil for each message. It may add headers to the valid ones.
	CheckMessages(context.Context, *metadata.Topic, []api.Message) []error
}

// KeyPlacer keeps each key of a topic with a key index in one partition.
type KeyPlacer interface {
	// CheckPlacement puts its check of one batch before next, which may be nil.
	CheckPlacement(t *metadata.Topic, p int32, next partition.Check) partition.Check
	// VerifyPlacement checks the stored keys. See topics.Config.VerifyKeys.
	VerifyPlacement(context.Context, *metadata.Topic, map[api.PartitionID]record.Offset) error
}

// Cursors is the module with State.NewCompanion, whose readers keep their positions in the partitions.
type Cursors interface {
	// EachCursor calls visit with the backlog and the first unacknowledged offset of each durable subscription in a
	// partition. It reads only memory. Names lack the tenant's prefix, and visit must not block.
	EachCursor(q *queue.Service, log record.Offsets, gaps record.Gaps,
		visit func(name string, backlog int64, first record.Offset))
}

// DeadLetterRouter is the module that routes dead letters by rules outside the metadata.
type DeadLetterRouter interface {
	// DeadLetterTopics returns the topics to which those rules lead. The value is true for a queue that passes no dead
	// letters on.
	DeadLetterTopics(context.Context) (map[string]bool, error)
}

// only returns the module that implements T. It panics unless there is exactly one.
func only[T any](modules []Module) T {
	var found []T
	for _, m := range modules {
		if t, ok := m.(T); ok {
			found = append(found, t)
		}
	}
	if len(found) != 1 {
		panic(fmt.Sprintf("module: %d modules implement %T", len(found), new(T)))
	}
	return found[0]
}
