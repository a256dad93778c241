// Package copying is what chaos runs and the simulation do with transactions: two instances of a program copy a topic
// to two partitions, with the offsets of what they have copied in the same transaction, and abort every fifth one.
// Readers of committed records look on. All goes into a history, for package checker.
package copying

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

const (
	// Inputs is the topic that is copied. It has one partition.
	Inputs = "inputs"
	// Copies is the topic that is written to. Each of its partitions gets a copy of each input.
	Copies      = "copies"
	copiesParts = 2
	group       = "copiers"
	copiers     = 2
	// Group is the consumer group of the copiers.
	Group = group
	// Timeout is that of the transactions. It is long enough for one that meets a fault, and short enough to see what
	// becomes of one that is left open.
	Timeout    = 5 * time.Second
	copyWithin = 20 * time.Second
	readPause  = 150 * time.Millisecond
)

// Work is the work on one cluster. All fields are needed but Careless.
type Work struct {
	Rec       *history.Recorder
	Client    *client.Client
	NewClient func() (*client.Client, error) // for each instance of the program
	// Produced adds an input, and what became of it, to the history.
	Produced func(op history.Produce, start time.Duration, offset int64, err error)
	Note     func(who string, err error)
	// Rest is the pause between two inputs. There are no more inputs after it has returned an error.
	Rest           func() error
	SessionTimeout time.Duration
	Settings       map[string]string // of the topics
	// Careless: readers do not ask for committed records, which a checker must notice.
	Careless bool
	// Rack is the rack of the reader that watches the copies; empty: it reads from leaders.
	Rack string

	ctx         context.Context
	inputsEnded atomic.Bool
}

// Partitions are those that transactions write to.
func Partitions() (tps []client.TopicPartition) {
	for part := range int32(copiesParts) {
		tps = append(tps, client.TopicPartition{Topic: Copies, Partition: part})
	}
	return tps
}

// Start begins to work, in goroutines of wg, which end with ctx.
func (w *Work) Start(ctx context.Context, wg *sync.WaitGroup) error {
	w.ctx = ctx
	for topic, n := range map[string]int32{Inputs: 1, Copies: copiesParts} {
		spec := client.TopicSpec{Name: topic, Partitions: n, ReplicationFactor: 3, Settings: w.Settings}
		if _, err := w.Client.Admin().CreateTopic(ctx, spec); err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	w.Rec.Copied(history.Partition{Topic: Inputs})
	wg.Go(w.feed)
	for i := range copiers {
		c, err := w.NewClient()
		if err != nil {
			return err
		}
		wg.Go(func() { w.copier(c, fmt.Sprint("copier", i)) })
	}
	wg.Go(w.watch)
	return nil
}

// feed writes the inputs, one after the other.
func (w *Work) feed() {
	defer w.inputsEnded.Store(true)
	p, err := w.Client.NewProducer(
		client.WithPartitioner(client.Manual()),
		client.WithLinger(0),
		client.WithDeliveryTimeout(45*time.Second),
	)
	if err != nil {
		w.Note("inputs", err)
		return
	}
	for i := 0; w.ctx.Err() == nil && (i == 0 || w.Rest() == nil); i++ {
		op := history.Produce{
			Producer: "inputs", Seq: int64(i + 1), Partition: history.Partition{Topic: Inputs},
			Value: fmt.Sprint("input-", i), Expected: history.Unassigned,
		}
		r := &client.Record{Topic: Inputs, Value: []byte(op.Value)}
		start := w.Rec.Now()
		done := make(chan error, 1)
		p.ProduceAsync(context.Background(), r, func(_ *client.Record, err error) { done <- err })
		err := <-done
		w.Produced(op, start, r.Offset, err)
	}
	closing, cancel := context.WithTimeout(context.Background(), copyWithin)
	defer cancel()
	_ = p.Close(closing)
}

// copier is one instance of the program. When its group or its transactional ID refuse it, it starts anew.
func (w *Work) copier(c *client.Client, name string) {
	for n := 0; w.ctx.Err() == nil; {
		p, err := c.NewProducer(
			client.WithTransactionalID(name),
			client.WithTransactionTimeout(Timeout),
			client.WithPartitioner(client.Manual()),
			client.WithDeliveryTimeout(Timeout),
		)
		if err != nil {
			w.Note(name, err)
			return
		}
		k, err := c.NewGroupConsumer(
			group,
			[]string{Inputs},
			client.WithAutoCommit(0),
			client.WithReadCommitted(),
			client.WithMaxPollRecords(10),
			client.WithSessionTimeout(w.SessionTimeout),
			client.WithMaxWait(200*time.Millisecond),
		)
		if err != nil {
			w.Note(name, err)
			return
		}
		for w.ctx.Err() == nil && w.copy(p, k, name, n) {
			n++
		}
		n++
		closing, cancel := context.WithTimeout(context.Background(), copyWithin)
		_ = k.Close(closing)
		_ = p.Close(closing)
		cancel()
	}
}

// copy copies what one poll returns in one transaction. Every fifth one is aborted on purpose. It is false if the
// program has to start anew.
func (w *Work) copy(p *client.Producer, k *client.GroupConsumer, name string, n int) bool {
	records, err := k.Poll(w.ctx)
	if err != nil || len(records) == 0 {
		return err == nil || client.IsRetriable(err)
	}
	// Not cancelled by the end of the run: what has begun has to end.
	ctx, cancel := context.WithTimeout(context.Background(), copyWithin)
	defer cancel()
	tx, err := p.BeginTransaction(ctx)
	if err != nil {
		w.Note("begin transaction", err)
		return false
	}
	op := history.Transaction{Name: fmt.Sprintf("%s-%d", name, n)}
	for _, r := range records {
		for part := range int32(copiesParts) {
			write := history.Write{
				Partition: history.Partition{Topic: Copies, ID: part},
				Value:     fmt.Sprintf("%s of %s in %d", r.Value, op.Name, part),
			}
			if part == 0 {
				write.Source = string(r.Value)
			}
			op.Writes = append(op.Writes, write)
			p.ProduceAsync(ctx, &client.Record{Topic: Copies, Partition: part, Value: []byte(write.Value)}, nil)
		}
	}
	err = tx.CommitOffsets(ctx, k, nil)
	start := w.Rec.Now()
	if err == nil && n%5 != 4 {
		op.Commit = true
		err = tx.Commit(ctx)
		for client.IsRetriable(err) && ctx.Err() == nil {
			pause(ctx, 50*time.Millisecond)
			err = tx.Commit(ctx)
		}
	}
	op.Span = w.Rec.Since(start)
	if err != nil {
		op.Outcome = history.Unknown // a refusal may follow a try that took effect
		w.Note("transaction", err)
	}
	w.Rec.Transaction(op)
	if op.Commit && err == nil {
		return true
	}
	if err := tx.Abort(ctx); err != nil {
		w.Note("abort", err)
		return false
	}
	return k.Rewind(ctx) == nil
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// Done is nil when all inputs were copied, and no more will come.
func (w *Work) Done(ctx context.Context) error {
	if !w.inputsEnded.Load() {
		return errors.New("an input is still under way")
	}
	tp := client.TopicPartition{Topic: Inputs}
	end := w.Client.Admin().ListOffsets(ctx, map[client.TopicPartition]client.Position{tp: client.Latest()})[tp]
	if end.Err != nil {
		return end.Err
	}
	offsets, err := w.Client.Admin().FetchOffsets(ctx, group, tp)
	if err == nil && offsets[tp].Offset < end.Offset {
		err = fmt.Errorf("%d of %d inputs were copied", offsets[tp].Offset, end.Offset)
	}
	return err
}
