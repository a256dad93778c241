package kinesis

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

type shardFilter struct {
	Type      string  `is:"filter"`
	ShardId   *string `is:"name"`
	Timestamp *millis
}

// apply returns the shards that pass the filter, apart from its ShardId. The shards at a time are found by their
// ancestry, so they cover all hash keys even if the time falls within a reshard or before the stream's creation.
func (f shardFilter) apply(t *shard.Table) (list []shard.Shard) {
	over := func(id shard.ID) bool {
		sh := t.Find(id)
		return sh == nil || sh.Closed && (f.Type == "AT_LATEST" || millis(sh.ClosedMs) < value(f.Timestamp))
	}
	for _, sh := range t.Shards {
		begun := len(sh.Parents) == 0 || slices.ContainsFunc(sh.Parents, over)
		if !over(sh.ID) && (begun || !strings.HasPrefix(f.Type, "AT_")) {
			list = append(list, sh)
		}
	}
	return list
}

type listShardsRequest struct {
	listRequest
	ExclusiveStartShardId *string `is:"name"`
	ShardFilter           *shardFilter
}

func (c *call) listShards(ctx context.Context, req *listShardsRequest) error {
	f := value(req.ShardFilter)
	if (f.Type == "AFTER_SHARD_ID") != (f.ShardId != nil) ||
		strings.HasSuffix(f.Type, "_TIMESTAMP") != (f.Timestamp != nil) {
		return invalidArgument.errorf("A ShardFilter needs a ShardId with AFTER_SHARD_ID and a Timestamp with " +
			"AT_TIMESTAMP and FROM_TIMESTAMP, and takes them with no other type.")
	}
	s, t, err := c.resume(ctx, req.listRequest,
		token{Use: forShards, Filter: req.ShardFilter, After: max(value(req.ExclusiveStartShardId), value(f.ShardId))})
	if err != nil {
		return err
	}
	var list []object
	list, t.After = shardPage(s, value(t.Filter).apply(s.Table), t.After, cmp.Or(value(req.MaxResults), 1000))
	return c.okPage(object{"Shards": list}, t)
}

func shardPage(s *streams.Stream, list []shard.Shard, after string, limit int) (_ []object, last string) {
	list, last = page(list, func(sh shard.Shard) string { return sh.ID.String() }, after, limit)
	return each(list, func(sh shard.Shard) object {
		numbers := object{"StartingSequenceNumber": sequenceBefore(s, sh.ID, sh.Start)}
		if sh.Closed {
			numbers["EndingSequenceNumber"] = sequenceBefore(s, sh.ID, sh.End)
		}
		o := object{"ShardId": sh.ID.String(), "HashKeyRange": hashKeyRange(sh), "SequenceNumberRange": numbers}
		for i, parent := range sh.Parents {
			o[[]string{"ParentShardId", "AdjacentParentShardId"}[i]] = parent.String()
		}
		return o
	}), last
}

func hashKeyRange(sh shard.Shard) object {
	return object{"StartingHashKey": sh.First.String(), "EndingHashKey": sh.Last.String()}
}

func parseHashKey(member, text string) (shard.Key, error) {
	key, err := shard.ParseKey(text)
	if err != nil {
		return key, invalidArgument.errorf("%s must be from 0 to 2^128-1, and is %s.", member, text)
	}
	return key, nil
}

type splitRequest struct {
	streamRef
	ShardToSplit       string `is:"name"`
	NewStartingHashKey string `is:"hashKey"`
}

func (c *call) splitShard(ctx context.Context, req *splitRequest) error {
	s, err := c.current(ctx, req.streamRef)
	if err != nil {
		return err
	}
	id, err := findShard(s, req.ShardToSplit)
	at, badKey := parseHashKey("NewStartingHashKey", req.NewStartingHashKey)
	if err := cmp.Or(err, badKey); err != nil {
		return err
	}
	if sh := s.Find(id); at == sh.Last || at == successor(sh.First) { // AWS allows no child with a single hash key
		return invalidArgument.errorf("NewStartingHashKey must be above %s and below %s.", successor(sh.First), sh.Last)
	}
	return c.done(streams.Split(ctx, c.broker, s.Name, id, at))
}

type mergeRequest struct {
	streamRef
	ShardToMerge, AdjacentShardToMerge string `is:"name"`
}

func (c *call) mergeShards(ctx context.Context, req *mergeRequest) error {
	s, err := c.current(ctx, req.streamRef)
	if err != nil {
		return err
	}
	id, err := findShard(s, req.ShardToMerge)
	adjacent, noAdjacent := findShard(s, req.AdjacentShardToMerge)
	if err := cmp.Or(err, noAdjacent); err != nil {
		return err
	}
	if s.Find(id).First.Compare(s.Find(adjacent).First) > 0 {
		return invalidArgument.errorf("ShardToMerge must have lower hash keys than AdjacentShardToMerge.")
	}
	return c.done(streams.Merge(ctx, c.broker, s.Name, id, adjacent))
}

type shardCountRequest struct {
	streamRef
	TargetShardCount int    `is:"shardCount"`
	ScalingType      string `is:"scaling"`
}

func (c *call) updateShardCount(ctx context.Context, req *shardCountRequest) error {
	s, err := c.current(ctx, req.streamRef)
	if err != nil {
		return err
	}
	if s.OnDemand {
		return validation.errorf("Stream %s is in on-demand mode, and chooses its own shard count.", s.Name)
	}
	if err := streams.Resize(ctx, c.broker, s.Name, req.TargetShardCount); err != nil {
		return err
	}
	return c.ok(object{"StreamName": s.Name, "StreamARN": c.streamARN(s.Name),
		"CurrentShardCount": len(s.Open()), "TargetShardCount": req.TargetShardCount})
}

func successor(k shard.Key) shard.Key {
	for i := len(k) - 1; i >= 0; i-- {
		if k[i]++; k[i] != 0 {
			break
		}
	}
	return k
}
