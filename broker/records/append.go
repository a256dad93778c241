// Package records implements api.Log and api.Anywhere: it appends to the partitions that this broker leads, and reads
// them.
//
//	append.go     appending, here and by way of another broker
//	producers.go  IDs for producers
//	producermemory.go  the pool of the partitions' producer tables
//	offsets.go    finding offsets
//	fetch.go      reading many partitions at once
//	fetchwait.go  how a fetch waits for records
//	latereads.go  reads that take too long for the fetch that began them
//	racks.go      which replica serves a consumer that names its rack
//	leases.go     the leases under which followers serve consumers
//	outbox.go     anywhere.Append and AppendRecord: queueing and merging; relay.go sends and retries
//	once.go       AppendOnce: the relay for callers that wait, and may give up
//	gather.go     anywhere.Fetch and Tail: reading from several leaders; watch.go waits for them
//	calls.go      what brokers ask one another for all that
package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Config is what a Log needs beside a Router. Append, Fetched and FetchBytes are required.
type Config struct {
	// Append hands a batch to a replica that leads, which h has open. It calls done once, on another goroutine.
	Append func(ctx context.Context, h *replicas.Replica, r *partition.Replica, req api.AppendRequest,
		done func(partition.AppendResult, error))
	// Check returns the schema validation of one batch for a topic, or nil.
	Check func(topic string) partition.Check
	// Fetched is told what a consumer gets.
	Fetched    func([]api.FetchResult)
	FetchBytes int // the most that one fetch returns
	// Rack is the rack of this broker.
	Rack string
	// NoFollowerReads turns off redirects to followers.
	NoFollowerReads bool
	// FetchedInRack is told how many bytes of a partition a consumer gets, and where.
	FetchedInRack func(brokerRack, clientRack string, follower bool, bytes int)
	// ReadBytes bounds the reads that fetches have in progress. 0: no bound.
	ReadBytes int64
	// DiskLimitsReads says that reads yield to commits, so that a fetch should start one at a time. It may be nil.
	DiskLimitsReads func() bool
	// ReadAheadBytes bounds read-ahead, and twice as much the results of slow reads. Default 32 MiB.
	ReadAheadBytes int
}

// Log is the records of all partitions, as seen from one broker.
type Log struct {
	route     *route.Router
	cfg       Config
	appends   calls.Batcher[api.AppendRequest, api.AppendResult]
	producers producerIDs
	late      lateReads
	excerpts  excerpts
	lessor    lessor
	reading   *semaphore.Weighted // of Config.ReadBytes
	// readingRemote is as large, so that reads that wait for the object store take no room from the others.
	readingRemote *semaphore.Weighted

	outboxes outboxes
	watchers sync.Map        // *watcher by leader
	watches  sync.Map        // by calling broker: the channel that ends its watch here
	ctx      context.Context // ends at Close
	cancel   context.CancelFunc
}

var (
	_ api.Log      = (*Log)(nil)
	_ api.Anywhere = (*Log)(nil)
)

// New returns a Log, which is to be closed. Other brokers get answers from Serve on.
func New(r *route.Router, cfg Config) *Log {
	ctx, cancel := context.WithCancel(r.Context)
	return &Log{
		ctx: ctx, cancel: cancel, outboxes: outboxes{relays: map[api.PartitionID]*relay{}},
		route: r, cfg: cfg, appends: calls.NewBatches(methodAppend, r.Peers, r.AppendTimeout),
		producers: producerIDs{turn: make(chan struct{}, 1)},
		lessor:    lessor{route: r, lessees: map[api.BrokerID]*lessee{}},
		late:      lateReads{ahead: readAhead{limit: cfg.ReadAheadBytes}},
		excerpts:  excerpts{aheadBytes: cfg.ReadAheadBytes},
		reading:   semaphore.NewWeighted(cfg.ReadBytes), readingRemote: semaphore.NewWeighted(cfg.ReadBytes),
	}
}

// Serve answers other brokers from now on.
func (l *Log) Serve() {
	l.appends.Handle(route.Coded(l.route, l.onAppend))
	methodListOffset.Handle(l.route.Peers, route.Coded(l.route, l.onListOffset))
	methodFetch.Handle(l.route.Peers, route.Coded(l.route, l.onFetch))
	methodRound.Handle(l.route.Peers, l.onRound)
	methodGather.Handle(l.route.Peers, route.Coded(l.route, l.onGather))
	methodWatch.Handle(l.route.Peers, l.onWatch)
	methodLease.Handle(l.route.Peers, l.onLease)
}

// Close ends calls to other brokers, and waits for reads that are under way.
func (l *Log) Close() {
	l.cancel()
	l.outboxes.close()
	l.appends.Close()
	l.late.close()
}

// Append implements api.Log. An append is handed to the replica once only: after a refusal the batch is the replica's
// all the same.
func (l *Log) Append(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	ctx, cancel := l.route.Deadline(ctx)
	defer cancel()
	h, err := l.route.LedHere(ctx, req.TopicPartition)
	if err != nil {
		return api.AppendResult{}, err
	}
	type outcome struct {
		res api.AppendResult
		err error
	}
	ch := make(chan outcome, 1)
	l.appendTo(ctx, h, req, func(res api.AppendResult, err error) { ch <- outcome{res, err} })
	select {
	case o := <-ch:
		return o.res, o.err
	case <-ctx.Done():
		return api.AppendResult{}, l.route.Error(fmt.Errorf("%s: %w: %w", h.Name(), partition.ErrOutcomeUnknown, ctx.Err()),
			&req.TopicPartition)
	}
}

// AppendAnywhere is Append for what this broker writes on its own account: another broker may lead the partition. While
// the leader refuses, or is not known, it is looked for again until ctx ends. When the leader dies, nobody knows
// whether the batch is stored: one with a producer ID is appended again, as the partition knows it by that; for others
// there is an error. If ctx ends after such an attempt, the outcome is still unknown.
func (l *Log) AppendAnywhere(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	ctx, cancel := l.route.Deadline(ctx)
	defer cancel()
	h, err := record.ParseHeader(req.Batch)
	c := route.LeaderCall{Partition: req.TopicPartition, Idempotent: err == nil && h.Idempotent()}
	var lost error // of an attempt that may have stored the batch
	ask := func(ctx context.Context, leader raft.ServerAddress) (api.AppendResult, error) {
		res, err := l.appends.Call(ctx, leader, req)
		if err != nil && idempotent.MayBeStored(l.route.CallError(err, nil)) {
			lost = err
		}
		return res, err
	}
	res, err := route.CallLeader(ctx, l.route, c, ask)
	if lost != nil && anywhere.Transient(err) {
		return res, l.route.Error(lost, &req.TopicPartition)
	}
	return res, err
}

// onAppend serves AppendAnywhere of other brokers. The batch is stored, and is part of a larger message.
func (l *Log) onAppend(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	req.Batch = bytes.Clone(req.Batch)
	return l.Append(ctx, req)
}

// AppendAsync implements api.Log. It does not wait for elections: a stream of appends to many partitions must not stand
// still for one. Only during a leadership transfer does a refusal wait, briefly, to name the new leader, and an append
// for that leader to begin serving.
func (l *Log) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	if req.Forward {
		l.forward(ctx, req, done)
		return
	}
	h, err := l.ledHereSoon(ctx, req.TopicPartition)
	if err != nil {
		go l.refuse(ctx, req.TopicPartition, err, done)
		return
	}
	l.appendTo(ctx, h, req, done)
}

// forward serves anywhere.Append: it queues the batch for the relay, which sends it to the leader.
func (l *Log) forward(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	req.Forward = false // the leader must not forward it again
	if _, err := l.submit(&submission{AppendRequest: req, ctx: ctx, done: done}, true); err != nil {
		go done(api.AppendResult{}, err)
	}
}

func (l *Log) appendTo(
	ctx context.Context, h *replicas.Replica, req api.AppendRequest, done func(api.AppendResult, error),
) {
	r, err := l.route.RecordsOf(h)
	if api.IsRetainedTopic(req.Topic) {
		err = api.Errorf(api.CodeInvalidTopic, "topic %q was deleted and takes no more records", req.Topic)
	}
	if err == nil && len(req.TopicID) > 0 {
		if t, _ := h.Assigned(); !bytes.Equal(req.TopicID, t.ID[:]) {
			err = route.UnknownPartition(req.TopicPartition)
		}
	}
	if err != nil {
		go done(api.AppendResult{}, err)
		return
	}
	p, ok := pendingAppends.Get().(*pendingAppend)
	if !ok {
		p = new(pendingAppend)
		p.callback = p.finish
	}
	p.log, p.ctx, p.replica, p.tp, p.done = l, ctx, r, req.TopicPartition, done
	l.cfg.Append(ctx, h, r, req, p.callback)
}

// pendingAppend is a batch that a replica has. It is pooled with its callback, because a closure would be allocated for
// each batch. That relies on Config.Append to call back exactly once.
type pendingAppend struct {
	log      *Log
	ctx      context.Context
	replica  *partition.Replica
	tp       api.TopicPartition
	done     func(api.AppendResult, error)
	callback func(partition.AppendResult, error) // finish
}

var pendingAppends sync.Pool

func (p *pendingAppend) finish(res partition.AppendResult, err error) {
	l, ctx, r, tp, done := p.log, p.ctx, p.replica, p.tp, p.done
	*p = pendingAppend{callback: p.callback}
	pendingAppends.Put(p)
	if err = l.appendError(err, r, tp); lacksLeader(err) {
		go l.refuse(ctx, tp, err, done)
		return
	}
	done(toAppendResult(res), err)
}

// appendError converts the error of an append. If the partition has refused the batch, the error has its log start.
func (l *Log) appendError(err error, r *partition.Replica, tp api.TopicPartition) error {
	if err == nil {
		return nil
	}
	out := l.route.Error(err, new(tp))
	_, foreign := errors.AsType[*api.Error](err)
	if e, ok := errors.AsType[*api.Error](out); ok && !foreign && e.LogStart == 0 {
		e.LogStart, _ = r.Bounds()
	}
	return out
}

func toAppendResult(r partition.AppendResult) api.AppendResult {
	return api.AppendResult{
		BaseOffset: r.BaseOffset, LogAppendTime: r.LogAppendTime, LogStart: r.LogStart, Duplicate: r.Duplicate,
		LeaderEpoch: r.LeaderEpoch,
	}
}

// DeleteRecords implements api.Log.
func (l *Log) DeleteRecords(ctx context.Context, tp api.TopicPartition, before record.Offset) (record.Offset, error) {
	ctx, cancel := l.route.Deadline(ctx)
	defer cancel()
	r, err := l.route.Records(ctx, tp)
	if err != nil {
		return 0, err
	}
	start, err := r.DeleteRecords(ctx, before)
	return start, l.route.Error(err, &tp)
}
