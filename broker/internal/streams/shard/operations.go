package shard

import (
	"context"
	"time"
)

// Operations are the broker's operations on streams. Front ends call them through package streams.
type Operations interface {
	DescribeStream(context.Context, DescribeRequest) (Stream, error)
	// AlterStream returns once the change is decided. The stream is Updating until the controller has finished it.
	AlterStream(context.Context, AlterRequest) (struct{}, error)
}

// Stream is a topic as a stream.
type Stream struct {
	*Table
	Name    string // as the caller knows it; package streams sets it
	TopicID [16]byte
	// Plain marks a topic that was not created as a stream. Its partitions are shards with equal ranges.
	Plain         bool
	Retention     time.Duration // below 0: no limit
	MaxBatchBytes int
}

// DescribeRequest names a stream.
type DescribeRequest struct {
	Name string
	// Current first brings the broker's metadata up to date, if a quorum answers.
	Current bool
}

// Target returns the topic.
func (r DescribeRequest) Target() string { return r.Name }

// Action is a kind of AlterRequest.
type Action string

// The actions, with the fields that they use.
const (
	Split   Action = "split"  // Shard, At
	Merge   Action = "merge"  // Shard, Adjacent
	Resize  Action = "resize" // Count
	SetMode Action = "mode"   // OnDemand
)

// AlterRequest changes the shards of a stream, or its mode.
type AlterRequest struct {
	Name            string
	Action          Action
	Shard, Adjacent ID
	At              Key
	Count           int
	OnDemand        bool
}

// Target returns the topic.
func (r AlterRequest) Target() string { return r.Name }
