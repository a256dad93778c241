package module

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// ReaderSource knows some of the readers of topics. Its methods work on any broker, and check no ACLs.
//
// Several sources may list one reader. The first of them keeps its position and changes it, and the others add what
// they know, such as its clients.
type ReaderSource interface {
	// ReaderKinds returns the kinds that Readers may list.
	ReaderKinds() []readers.Kind
	// Readers lists up to readers.ListMax readers, in any order. It fails if it cannot tell.
	Readers(context.Context, ReaderQuery) (readers.List, error)
	// AlterReader changes a reader that Readers has listed, or returns the result of readers.Refuse.
	AlterReader(context.Context, ReaderChange) error
	// TraceMessage fills in the state of one message for readers that this source was the first to list.
	TraceMessage(context.Context, MessageQuery) error
}

// ReaderQuery selects readers of a topic.
type ReaderQuery struct {
	Topic *metadata.Topic
	// Name, unless it is empty, is the only name of interest. See Selects.
	Name string
	// Brief asks only which readers there are, and whether they are durable and ordered. A source leaves out the figures
	// that would cost more, may list one reader for all of a kind, and does not apply readers.ListMax.
	Brief bool
}

// Selects reports whether the query is about a reader with this name, which may have the prefix of the topic's tenant.
func (q ReaderQuery) Selects(name string) bool {
	return q.Name == "" || name == q.Name || name == tenancy.Of(q.Topic.Name).Qualify(q.Name)
}

// ReaderChange is an action on a reader.
type ReaderChange struct {
	Topic *metadata.Topic
	// Reader has what all sources know.
	Reader readers.Reader
	Action readers.Action
	// To is the target of a reset, and Moves has its offset in each partition. With DryRun, the source only checks
	// whether it would refuse.
	To     api.Position
	Moves  []readers.Move
	DryRun bool
}

// Refuse returns the error for an action that the reader does not support.
func (c ReaderChange) Refuse(reason string) error { return readers.Refuse(c.Action, c.Reader, reason) }

// NoReaders is the ReaderSource for a module to embed if no client reads topics through it.
type NoReaders struct{}

// ReaderKinds is empty.
func (NoReaders) ReaderKinds() []readers.Kind { return nil }

// Readers lists nobody.
func (NoReaders) Readers(context.Context, ReaderQuery) (readers.List, error) {
	return readers.List{}, nil
}

// TraceMessage is never asked about a reader.
func (NoReaders) TraceMessage(context.Context, MessageQuery) error { return nil }

// AlterReader refuses all changes.
func (NoReaders) AlterReader(_ context.Context, c ReaderChange) error {
	return c.Refuse("it belongs to another module")
}
