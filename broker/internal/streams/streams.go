// Package streams lets front ends use topics as streams of shards, through any broker. Its functions call the
// operations of the caller's api.Broker, so ACLs, quotas and tenants apply.
//
//	shard    the table of shards and its changes
//	reshard  the broker's side: it decides changes, and the controller finishes them
package streams

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

const (
	// retryFor bounds how long a call waits for a leader or for a closed shard's children.
	retryFor   = 30 * time.Second
	retryPause = 100 * time.Millisecond
)

// Stream is a topic as a stream. It is immutable.
type Stream = shard.Stream

// CreateRequest asks for a stream.
type CreateRequest struct {
	Name     string
	Shards   int // 0 with OnDemand: shard.OnDemandMin
	OnDemand bool
	Settings map[string]string
	Objects  []api.ObjectWrite
}

// Create creates a stream. By default, its records have their arrival time and are kept for 24 hours.
func Create(ctx context.Context, b api.Broker, req CreateRequest) error {
	mode := api.StreamProvisioned
	if req.OnDemand {
		mode, req.Shards = api.StreamOnDemand, cmp.Or(req.Shards, shard.OnDemandMin)
	}
	if err := shard.CheckCount(req.Shards); err != nil {
		return err
	}
	settings := map[string]string{"message.timestamp.type": "LogAppendTime", "retention.ms": "86400000"}
	maps.Copy(settings, req.Settings)
	_, err := b.CreateTopic(ctx, api.CreateTopicRequest{Name: req.Name, Partitions: int32(req.Shards), Stream: mode,
		Settings: settings, Objects: req.Objects, AllowCollision: true})
	return err
}

// Describe returns a stream as it is now. Without a metadata quorum it is Lookup.
func Describe(ctx context.Context, b api.Broker, name string) (*Stream, error) {
	return describe(ctx, b, shard.DescribeRequest{Name: name, Current: true})
}

// Lookup returns a stream as this broker knows it. That is enough for Put, Seek and Read.
func Lookup(ctx context.Context, b api.Broker, name string) (*Stream, error) {
	return describe(ctx, b, shard.DescribeRequest{Name: name})
}

func describe(ctx context.Context, b api.Broker, req shard.DescribeRequest) (*Stream, error) {
	s, err := ops.Invoke(ctx, b, shard.OpDescribeStream, shard.Operations.DescribeStream, req)
	if err != nil {
		return nil, err
	}
	s.Name = req.Name
	return &s, nil
}

// refresh looks a stream up again, and fails if its name now belongs to another.
func refresh(ctx context.Context, b api.Broker, old *Stream) (*Stream, error) {
	s, err := Lookup(ctx, b, old.Name)
	if err == nil && s.TopicID != old.TopicID {
		return nil, api.Errorf(api.CodeUnknownTopicOrPartition, "stream %q was deleted", old.Name)
	}
	return s, err
}

// pause waits before a retry. It returns false if ctx has ended or the call has lasted for retryFor.
func pause(ctx context.Context, began time.Time, changed <-chan struct{}) bool {
	select {
	case <-changed:
	case <-time.After(retryPause):
	case <-ctx.Done():
	}
	return ctx.Err() == nil && time.Since(began) < retryFor
}

// Split begins to replace a shard by two, of which the second begins at a key.
func Split(ctx context.Context, b api.Broker, name string, id shard.ID, at shard.Key) error {
	return alter(ctx, b, shard.AlterRequest{Name: name, Action: shard.Split, Shard: id, At: at})
}

// Merge begins to replace two adjacent shards by one.
func Merge(ctx context.Context, b api.Broker, name string, id, adjacent shard.ID) error {
	return alter(ctx, b, shard.AlterRequest{Name: name, Action: shard.Merge, Shard: id, Adjacent: adjacent})
}

// Resize begins to give a provisioned stream a number of open shards with equal ranges.
func Resize(ctx context.Context, b api.Broker, name string, target int) error {
	return alter(ctx, b, shard.AlterRequest{Name: name, Action: shard.Resize, Count: target})
}

// SetOnDemand turns automatic scaling on or off.
func SetOnDemand(ctx context.Context, b api.Broker, name string, on bool) error {
	return alter(ctx, b, shard.AlterRequest{Name: name, Action: shard.SetMode, OnDemand: on})
}

func alter(ctx context.Context, b api.Broker, req shard.AlterRequest) error {
	_, err := ops.Invoke(ctx, b, shard.OpAlterStream, shard.Operations.AlterStream, req)
	return err
}

// ConsumerKind is the catalog kind of the consumers that are registered with a stream.
const ConsumerKind = "kinesis.consumer"
