package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/record"
)

// produceRun feeds lines to a producer and keeps account of them. The producer calls back on goroutines of its own; mu
// guards what they change.
type produceRun struct {
	producer   *client.Producer
	openSource openSource
	checkSize  func(*client.Record) error
	skip       bool // go on after a rejected line
	stderr     io.Writer
	fromLine   int
	sawKey     func()
	oversized  *compressingSender // nil if oversized records are rejected; taking guards it

	started time.Time
	elapsed time.Duration

	stopped atomic.Bool   // no more lines are to be read
	wake    chan struct{} // tells run that stopped is set
	// taking is held while a line is dealt with, so that run does not close the producer under it. It goes before mu.
	taking sync.Mutex

	mu             sync.Mutex
	records, bytes int64 // stored
	rejected       int64 // lines that are no records, or that the topic refuses
	blank          int64 // lines that were skipped
	failure        error // of the first line that could not be stored, which is failedAt
	failedAt       int
	// open holds the lines that were given to the producer, beginning with the first one that is neither stored nor
	// rejected. The producer's buffer bounds their number. settled is how many lines were given to the producer before
	// them.
	open    []sentLine
	settled int
	// settledLine is the last line that has left open, and settledStored counts its stored records.
	settledLine   int
	settledStored int64
	// next is the line after the last one that was dealt with; fromLine at first, 0 when the whole input was read.
	next int
}

// sentLine is a line that was given to the producer.
type sentLine struct {
	number int
	state  lineState
}

type lineState int8

const (
	lineNotStored lineState = iota // or not yet
	lineUnknown                    // perhaps stored
	lineRejected
	lineStored
)

// run produces in to its end, then waits for all acknowledgements.
func (r *produceRun) run(ctx context.Context, in io.Reader) error {
	r.started, r.next = time.Now(), r.fromLine
	defer func() { r.elapsed = time.Since(r.started) }()
	// Reading standard input may block for ever, so it has a goroutine of its own. If ctx ends or a line fails first,
	// that goroutine ends with the process. The producer is closed by then, and refuses what it is still given.
	r.wake = make(chan struct{}, 1)
	fed := make(chan error, 1)
	go func() { fed <- r.feed(ctx, in) }()
	var err error
	select {
	case err = <-fed:
	case <-r.wake:
	case <-ctx.Done():
		r.stopped.Store(true)
	}
	r.taking.Lock()
	defer r.taking.Unlock()
	flushCtx := ctx
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		flushCtx, cancel = context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
		defer cancel()
	}
	closeErr := r.producer.Close(flushCtx)
	if r.oversized != nil {
		r.oversized.close(flushCtx)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure != nil {
		return r.failure
	}
	if err == nil {
		err = closeErr
	}
	return err
}

// feed reads lines until the end, a rejected line (unless they are skipped), or a failed delivery.
func (r *produceRun) feed(ctx context.Context, in io.Reader) error {
	entries, err := r.openSource(in, r.stderr)
	if err != nil {
		return cli.WithCode(cli.ExitBadData, err)
	}
	for ctx.Err() == nil && !r.stopped.Load() {
		e, err := entries.next()
		if err == io.EOF {
			return r.end(e.line)
		}
		if err != nil {
			return cli.WithCode(cli.ExitBadData, err)
		}
		if e.err == nil {
			e.err = r.checkSize(e.record)
		}
		if err := r.take(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

// take produces the record of a line, or rejects the line for the reason given. It does neither if an earlier line has
// failed while this one was waited for.
func (r *produceRun) take(ctx context.Context, e entry) error {
	r.taking.Lock()
	defer r.taking.Unlock()
	if r.stopped.Load() {
		return nil
	}
	if e.more {
		defer r.resumeAt(e.line)
	}
	if e.record != nil && len(e.record.Key) > 0 {
		r.sawKey()
	}
	large, isLarge := errors.AsType[*oversizedError](e.err)
	switch {
	case e.err == nil:
		r.producer.ProduceAsync(ctx, e.record, r.callback(e.line))
	case isLarge && large.fitsWith != record.None && r.oversized != nil:
		_ = r.producer.Flush(ctx) // to keep the order; a record that fails stops the run
		if ctx.Err() == nil && !r.stopped.Load() {
			r.oversized.send(ctx, e.record, large.fitsWith, r.callback(e.line))
		}
	default:
		return r.noRecord(e.line, e.err)
	}
	return nil
}

// callback notes a record that is about to be sent, and returns the function that takes its outcome.
func (r *produceRun) callback(line int) func(*client.Record, error) {
	n := r.send(line)
	return func(rec *client.Record, err error) { r.delivered(n, rec, err) }
}

// resumeAt notes that a line has further records.
func (r *produceRun) resumeAt(line int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = line
}

// stop ends the run, also while the input is silent.
func (r *produceRun) stop() {
	r.stopped.Store(true)
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// noRecord deals with a line that cannot be produced. The error that it returns ends the reading before that line.
func (r *produceRun) noRecord(number int, why error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(why, errBlankLine) {
		r.blank++
		r.next = number + 1
		return nil
	}
	if !r.skip {
		r.rejected++
		r.next = number
		return cli.WithCode(cli.ExitBadData, fmt.Errorf("line %d: %w; nothing from it on was produced", number, why))
	}
	r.reject(number, why)
	r.next = number + 1
	return nil
}

// reject counts a rejected line and says why it is. Where such lines are skipped there may be any number of them, so
// most are only counted. mu is held.
func (r *produceRun) reject(number int, why error) {
	r.rejected++
	if r.skip && r.rejected > rejectionsShown {
		return
	}
	cli.Printf(r.stderr, "line %d: %v\n", number, why)
	if r.skip && r.rejected == rejectionsShown {
		fmt.Fprintln(r.stderr, "further rejected lines are only counted")
	}
}

// end notes that the whole input has been read. lines is how many lines it has.
func (r *produceRun) end(lines int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = 0
	if lines < r.fromLine-1 {
		return cli.UsageErrorf("--from-line is %d, and the input has %s", r.fromLine, cli.Count(lines, "line"))
	}
	return nil
}

// send notes a line that is about to be given to the producer, and returns how many were before it.
func (r *produceRun) send(number int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = append(r.open, sentLine{number: number})
	r.next = number + 1
	return r.settled + len(r.open) - 1
}

// delivered notes what became of a line; n is what send returned for that line.
func (r *produceRun) delivered(n int, rec *client.Record, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	sent := &r.open[n-r.settled]
	switch {
	case err == nil:
		sent.state = lineStored
		r.records++
		r.bytes += int64(len(rec.Key) + len(rec.Value))
	case isRejection(err):
		sent.state = lineRejected
		r.reject(sent.number, err)
		if !r.skip {
			r.stop()
		}
	default:
		if errors.Is(err, client.ErrOutcomeUnknown) {
			sent.state = lineUnknown
		}
		if r.failure == nil || sent.number < r.failedAt {
			r.failure, r.failedAt = fmt.Errorf("line %d: %w", sent.number, err), sent.number
		}
		r.stop()
	}
	for len(r.open) > 0 && r.open[0].state >= lineRejected {
		if r.open[0].number != r.settledLine {
			r.settledLine, r.settledStored = r.open[0].number, 0
		}
		if r.open[0].state == lineStored {
			r.settledStored++
		}
		r.open = r.open[1:]
		r.settled++
	}
}

// isRejection says whether the broker refused a record for its size or content, and has certainly not stored it. Other
// records may still be accepted.
func isRejection(err error) bool {
	return (errors.Is(err, client.CodeMessageTooLarge) || errors.Is(err, client.CodeInvalidRecord)) &&
		!errors.Is(err, client.ErrOutcomeUnknown)
}

// summary is the account at the end. The producer is closed by then, so a record that it has not answered for is not
// stored.
func (r *produceRun) summary(topic string) ProduceSummary {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := ProduceSummary{
		Topic: topic, Records: r.records, Bytes: r.bytes, Rejected: r.rejected, Blank: r.blank, NextLine: r.next,
		Seconds:          r.elapsed.Seconds(),
		RecordsPerSecond: cli.PerSecond(float64(r.records), r.elapsed),
		BytesPerSecond:   cli.PerSecond(float64(r.bytes), r.elapsed),
	}
	if len(r.open) > 0 {
		s.NextLine = r.open[0].number
	}
	if s.NextLine == r.settledLine {
		s.StoredBeyond = r.settledStored
	}
	for _, sent := range r.open {
		switch sent.state {
		case lineNotStored:
			s.Failed++
		case lineUnknown:
			s.Unknown++
		case lineStored:
			s.StoredBeyond++
		case lineRejected: // counted already
		}
	}
	return s
}
