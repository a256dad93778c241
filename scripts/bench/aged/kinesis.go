package main

import (
	"context"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"time"
)

const (
	stream                        = "clicks"
	streamShards, reshards        = 200, 30
	putsPerReshard, recordsPerPut = 10, 500
	// Each PutRecords has one record of each key, so a retry cannot change the order of first arrivals.
	streamKeys = recordsPerPut
)

type shard struct {
	ShardID             string `json:"ShardId"`
	HashKeyRange        struct{ StartingHashKey, EndingHashKey string }
	SequenceNumberRange struct{ EndingSequenceNumber string }
}

func (t *trial) listShards(ctx context.Context) ([]shard, error) {
	var out struct{ Shards []shard }
	err := t.aws(ctx, "kinesis", "ListShards", object{"StreamName": stream}, &out)
	return out.Shards, err
}

// resharded writes to a stream between splits and merges, while KCL reads it.
func (t *trial) resharded(ctx context.Context) error {
	changes := t.scaled(reshards)
	y := newTally((changes + 1) * putsPerReshard * recordsPerPut)
	create := object{"StreamName": stream, "ShardCount": t.scaled(streamShards)}
	if err := t.aws(ctx, "kinesis", "CreateStream", create, nil); err != nil {
		return err
	}
	if err := t.awaitLeaders(ctx, stream); err != nil {
		return err
	}
	stop, err := t.startKCL(ctx, y)
	if err != nil {
		return err
	}
	defer stop()
	// KCL is reading before the first change, so it has to find all later shards through their parents.
	err = t.timed("Start of KCL", func() error {
		return errors.Join(until(ctx, func() error { return t.putRecords(ctx, 0) }), y.await(ctx, recordsPerPut))
	})
	if err != nil {
		return err
	}
	var slowest time.Duration
	written := make(chan error, 1)
	go func() {
		var err error
		for put := 1; put < len(y.arrived)/recordsPerPut && err == nil; put++ {
			err = until(ctx, func() error { return t.putRecords(ctx, put*recordsPerPut) })
			if change := put / putsPerReshard; err == nil && put%putsPerReshard == 0 {
				began := time.Now()
				err = t.reshard(ctx, change)
				slowest = max(slowest, time.Since(began))
			}
		}
		written <- err
	}()
	if err := t.deliverThroughKill(ctx, y, stream); err != nil {
		return err
	}
	err = <-written
	t.note("Splits and merges", float64(changes))
	t.note("Slowest of them, s", slowest.Seconds())
	return err
}

func (t *trial) putRecords(ctx context.Context, first int) error {
	records := make([]object, recordsPerPut)
	for i := range records {
		records[i] = object{"PartitionKey": strconv.Itoa((first + i) % streamKeys), "Data": []byte(numbered(first+i, 200))}
	}
	var out struct{ FailedRecordCount int }
	err := t.aws(ctx, "kinesis", "PutRecords", object{"StreamName": stream, "Records": records}, &out)
	if out.FailedRecordCount > 0 {
		return fmt.Errorf("%d records have failed", out.FailedRecordCount)
	}
	return err
}

// reshard splits an open shard, or merges two. It returns when the stream lists the result.
func (t *trial) reshard(ctx context.Context, change int) error {
	var before []shard
	return until(ctx, func() error {
		shards, err := t.listShards(ctx)
		if err != nil || before != nil && len(shards) > len(before) {
			return err
		}
		if before == nil {
			before = shards
		}
		action, req := reshardRequest(before, change)
		return errors.Join(t.aws(ctx, "kinesis", action, req, nil), errors.New("the change is not listed yet"))
	})
}

func reshardRequest(shards []shard, change int) (action string, _ object) {
	hashKey := func(text string) *big.Int {
		key, _ := new(big.Int).SetString(text, 10)
		return key
	}
	open := slices.DeleteFunc(slices.Clone(shards),
		func(s shard) bool { return s.SequenceNumberRange.EndingSequenceNumber != "" })
	slices.SortFunc(open, func(a, b shard) int {
		return hashKey(a.HashKeyRange.StartingHashKey).Cmp(hashKey(b.HashKeyRange.StartingHashKey))
	})
	i := change % (len(open) - 1) // neighbouring changes build on each other
	if change%2 == 0 {
		return "MergeShards",
			object{"StreamName": stream, "ShardToMerge": open[i].ShardID, "AdjacentShardToMerge": open[i+1].ShardID}
	}
	keys := open[i].HashKeyRange
	middle := new(big.Int).Add(hashKey(keys.StartingHashKey), hashKey(keys.EndingHashKey))
	return "SplitShard",
		object{"StreamName": stream, "ShardToSplit": open[i].ShardID, "NewStartingHashKey": middle.Rsh(middle, 1).String()}
}
