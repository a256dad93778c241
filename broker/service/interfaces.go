package service

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// A service keeps its Queue and its Timers behind these interfaces. Otherwise each package that can reach the service
// would compile the methods of those generic types again.

// Proposer is the interface of Queue.
type Proposer[R any] interface {
	Propose(ctx context.Context, event []byte) (R, error)
	ProposeIf(ctx context.Context, event []byte, check func() error) (R, error)
	ProposeThen(ctx context.Context, event []byte, check func() error, then func()) (R, error)
	Add(event []byte, done func(R, *api.Error)) error
	AddFor(ctx context.Context, event []byte, done func(R, *api.Error)) error
	AddNext(event []byte)
	Usage() (used, limit int64)
}

// Deadlines is the interface of Timers.
type Deadlines[K comparable] interface {
	Has(key K) bool
	Mark(key K) uint64
	Set(key K, deadline time.Time, mark uint64)
	Extend(key K, deadline time.Time)
	Drop(key K)
	Again(tm Timer[K])
	Run(ctx context.Context, fire func(Timer[K]))
}
