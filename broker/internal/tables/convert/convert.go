// Package convert turns the committed records of the partitions that a broker leads into data files.
//
// A call keeps no state and changes no table: its files count only when the committer adds them. Package commit has the
// design and its invariants.
package convert

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Config has the parts of a broker that conversion uses.
type Config struct {
	// Log fails unless this broker leads the partition of the topic with that ID.
	Log     func(ctx context.Context, topic string, topicID [16]byte, partition int32) (Log, error)
	Schemas func(*Request) Schemas
	Open    func(location string) (format.Files, error)
	Budget  *Budget
	// RecordsBytesMax bounds the records of one batch after decompression.
	RecordsBytesMax int
	// Panics turns a decoder's panic into an error row, and any other into the error of the call.
	Panics *panics.Reporter
}

const (
	// CallMax is the longest time for which Convert reads records. Waiting for the budget and uploads come on top.
	CallMax = 15 * time.Second
	// Timeout is the longest time that Convert takes in all.
	Timeout = queueMax + CallMax + waitMax + uploadsMax

	// contendedMax takes the place of CallMax while other calls wait for a worker.
	contendedMax = 2 * time.Second
	// waitMax bounds one request to a log, and the time by which a search for a schema may overrun CallMax.
	waitMax    = 10 * time.Second
	uploadsMax = 45 * time.Second
	// filesMax is the number of files at which a call ends.
	filesMax = 256
	// turnBytes is how much one partition reads before the next has its turn.
	turnBytes = 512 << 10
)

// Convert serves a request. After an error, the files that it has uploaded are orphans.
func Convert(ctx context.Context, cfg Config, req *Request) (*Result, error) {
	if err := req.validate(); err != nil {
		return nil, fmt.Errorf("invalid request to convert %s: %w", req.Topic, err)
	}
	worker, err := cfg.Budget.converter(ctx)
	if err != nil {
		return nil, err
	}
	defer worker.Release()
	ctx, cancel := context.WithTimeout(ctx, Timeout-queueMax)
	defer cancel()
	worker.rest(ctx, 0) // Calls that are shorter than a slice pay here.

	c := &call{cfg: cfg, req: req, worker: worker, began: time.Now()}
	run := c.convert
	if req.CheckOnly {
		run = c.check
	}
	err = cfg.Panics.Call(panics.Background, req.Topic, func() error { return run(ctx) })
	if err != nil {
		return nil, err
	}
	return &c.result, nil
}

func (r *Request) validate() error {
	seen := make(map[int32]bool, len(r.From))
	for _, from := range r.From {
		if seen[from.Partition] || !from.Position.Valid() {
			return fmt.Errorf("partition %d is repeated or has an impossible position", from.Partition)
		}
		seen[from.Partition] = true
	}
	switch {
	case r.CheckOnly:
		return nil
	case r.Schema == nil:
		return errors.New("it has no schema")
	case r.Mode != settings.Raw && r.Mode != settings.Schema && r.Mode != settings.Latest:
		return fmt.Errorf("this broker does not know the mode %q", r.Mode)
	case r.Debezium && r.Mode == settings.Raw:
		return settings.ErrRawEnvelope
	}
	return nil
}

// call is the state of one request. It belongs to one goroutine.
type call struct {
	cfg    Config
	req    *Request
	worker *Worker
	began  time.Time
	result Result

	writer   *datafile.Writer
	removals *datafile.Writer // only with Request.Upsert
	schemas  Schemas
	bindings bindings
	encoders encoders
	retained retained
	needed   []string // the fingerprints of result.Needs
	// lookups ends the searches for schemas early enough that the rows so far can still be uploaded.
	lookups context.Context

	// record and scratch save allocations for each row.
	record  record.Record
	scratch [12]byte
}

// cursor is a call's place in one partition.
type cursor struct {
	*Range
	log Log
	// end is the last stable offset at the partition's first turn.
	end record.Offset
	// ended is set if the range must not grow any more.
	ended bool
	last  RecordID // the memory of To.Last
}

// fail ends the range at a failure that will be retried.
func (p *cursor) fail(err error) {
	p.Problem, p.ended = Text(err), true
}

// cursors begins an empty range for each partition.
func (c *call) cursors() []*cursor {
	c.result.Ranges = make([]Range, len(c.req.From))
	cursors := make([]*cursor, len(c.req.From))
	for i, from := range c.req.From {
		c.result.Ranges[i] = Range{Partition: from.Partition, First: from.Position.Next, To: from.Position}
		cursors[i] = &cursor{Range: &c.result.Ranges[i]}
	}
	return cursors
}

// check serves a request with CheckOnly.
func (c *call) check(ctx context.Context) error {
	for _, p := range c.cursors() {
		offsets := c.open(ctx, p)
		if err := c.worker.Pace(ctx); err != nil {
			return err
		}
		if p.ended || p.To.Last != nil || c.req.Strict {
			continue
		}
		p.To.Next = max(p.To.Next, offsets.LogStart)
		if c.req.AtEnd {
			p.To.Next = max(p.To.Next, offsets.Stable)
		}
	}
	return nil
}

// convert gives the partitions turns until all have reached their ends or the call is full.
func (c *call) convert(ctx context.Context) error {
	files, err := c.cfg.Open(c.req.Location)
	if err != nil {
		return err
	}
	err = c.openWriters(datafile.Config{Files: c.worker.Files(files), Schema: c.req.Schema,
		Spec: c.req.Spec, MemoryBytes: c.worker.MemoryBytes(), FileBytes: c.worker.FileBytes(),
		TableUUID: c.req.TableUUID, Pace: c.worker.Pace})
	if err != nil {
		return err
	}
	var cancel context.CancelFunc
	c.lookups, cancel = context.WithTimeout(ctx, CallMax+waitMax)
	defer cancel()

	c.worker.spreadOver(time.Duration(c.req.SpreadMs) * time.Millisecond)
	all := c.cursors()
	queue := slices.Clone(all)
	// A call may end before every partition has had a turn, so no partition may always come last.
	rand.Shuffle(len(queue), func(i, j int) { queue[i], queue[j] = queue[j], queue[i] })
	for len(queue) > 0 && !c.full() {
		p := queue[0]
		queue = queue[1:]
		if err := c.turn(ctx, p); err != nil {
			return err
		}
		c.worker.reached(shareDone(all))
		if !p.ended && p.To.Next < p.end {
			queue = append(queue, p)
		}
	}
	for _, p := range all {
		p.More = p.To.Next < p.end || p.log == nil && !p.ended
	}
	return c.closeWriters(ctx)
}

// full reports whether the call has used up its time or its files.
func (c *call) full() bool {
	limit := CallMax
	if c.cfg.Budget.queued.Load() > 0 {
		limit = contendedMax
	}
	return time.Since(c.began) >= limit || c.writer.FileCount() >= filesMax
}

// turn converts one read of a partition. An error means that the whole call has failed.
func (c *call) turn(ctx context.Context, p *cursor) error {
	if p.log == nil {
		offsets := c.open(ctx, p)
		if !p.ended && p.To.Next < offsets.LogStart {
			p.Missed, p.MissedTo = c.countMissed(ctx, p, offsets), offsets.LogStart
			p.To.Next = offsets.LogStart
		}
	}
	if p.ended || p.To.Next >= p.end {
		return c.worker.Pace(ctx)
	}
	k, err := c.read(ctx, p, p.To.Next, turnBytes)
	if err != nil {
		p.fail(err)
		return ctx.Err()
	}
	defer k.release()
	for i := range k.batches {
		if err := c.convertBatch(ctx, p, &k.batches[i]); err != nil {
			return err
		}
		if p.ended {
			break
		}
	}
	return c.worker.Pace(ctx)
}
