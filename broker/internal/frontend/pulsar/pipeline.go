package pulsar

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// flightsMax is how many record batches a producer has in flight. Entries that wait meanwhile are merged.
	flightsMax = 4
	// mergedBytes limits a record batch of several entries.
	mergedBytes = 512 << 10
	// failurePause slows a client that would reconnect at once, and fail again.
	failurePause = 500 * time.Millisecond
)

// entry is a send that has no response yet.
type entry struct {
	*frame
	send     *wire.Send
	metadata wire.Metadata
	payload  []byte
	size     int   // about that of its records
	invalid  error // why it will be refused
	alone    bool  // it was in a record batch that was refused
	index    int   // of its first record in the batch, or -1 for a duplicate

	transaction transaction
}

func newEntry(f *frame, r *wire.Send, p *producer) *entry {
	e := &entry{frame: f, send: r, size: len(f.content) + len(p.name) + 128}
	e.transaction = transactionOf(r.TxnMost, r.TxnLeast)
	m := &e.metadata
	if f.tooLarge != nil {
		e.invalid, m.Sequence = f.tooLarge, r.Sequence
		return e
	}
	if e.payload, e.invalid = m.Decode(f.content); e.invalid != nil {
		return e
	}
	e.invalid = stored.Check(m, p.conn.server.host.MaxMessageBytes)
	if m.Transaction != nil && !e.transaction.named {
		e.invalid = errTransactionMismatch
	}
	if e.invalid == nil && stored.Compression(m) != record.None {
		e.size += int(m.UncompressedSize)
	}
	e.size += 64 * (len(m.Properties) + len(m.EncryptionKeys))
	m.Producer, m.HighestSequence = p.name, max(m.HighestSequence, r.HighestSequence)
	return e
}

// flight is a record batch that is being appended.
type flight struct {
	entries int
	before  progress
	first   bool // of its producer ID
	done    chan struct{}
	base    record.Offset
	err     error

	transactionalID string // empty outside a transaction
}

// pipeline stores a producer's entries in order. It appends as an idempotent producer, so the partition refuses every
// batch that follows one that it did not store. It belongs to the producer's goroutine.
type pipeline struct {
	*producer
	queue    []*entry
	launched int // the entries of queue that are in flights
	flights  []*flight
	progress progress            // including the flights
	writer   idempotent.Producer // its sequence number is that of the next flight
	unpacker stored.Unpacker
	// deduplicates is the policy that the producer follows. While it is set, the producer is attached to the history.
	deduplicates bool
	policy       admin.DeduplicationCache
	resets       int64 // of the history, when the producer attached

	refused         error // why the previous entry was refused, or nil
	refusedSequence int64
}

// run returns when the producer has stopped and its flights have ended. Each receipt saves the client a duplicate.
func (w *pipeline) run() error {
	defer func() { w.drop(len(w.queue)) }()
	for {
		var closing bool
		w.locked(func() { w.queue, w.inbox, closing = append(w.queue, w.inbox...), nil, w.closing })
		stopped := w.ctx.Err() != nil
		switch idle := len(w.flights) == 0; {
		case idle && (stopped || closing && len(w.queue) == 0):
			return errClientClosed
		case !idle && (stopped || len(w.flights) == flightsMax || isClosed(w.flights[0].done)):
			w.land()
		case idle && len(w.queue) > 0 && w.queue[0].invalid != nil:
			w.reject()
		case w.launched < len(w.queue) && w.queue[w.launched].invalid == nil:
			if w.policyChanged() {
				w.followDeduplication()
			} else if w.mustLand() {
				w.land()
			} else if err := w.launch(); err != nil {
				w.fail(err)
			}
		default:
			w.wait()
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (w *pipeline) wait() {
	var landed chan struct{}
	if len(w.flights) > 0 {
		landed = w.flights[0].done
	}
	select {
	case <-landed:
	case <-w.wake:
	case <-w.ctx.Done():
	}
}

func (w *pipeline) drop(n int) {
	for _, e := range w.queue[:n] {
		w.conn.release(e.frame)
	}
	clear(w.queue[:n])
	w.queue = w.queue[n:]
}

// next chooses the entries of a record batch.
func (w *pipeline) next(limit int) (entries []*entry, size int) {
	entries = w.queue[w.launched:]
	for i, e := range entries {
		apart := e.alone || entries[0].alone || e.transaction != entries[0].transaction
		if i > 0 && (e.invalid != nil || apart || size+e.size > limit) {
			return entries[:i], size
		}
		size += e.size
	}
	return entries, size
}

// launch appends the next entries, or marks one of them as invalid.
func (w *pipeline) launch() error {
	limit := w.conn.server.host.MaxBatchBytes(w.topic.id)
	if !server.Pause(w.ctx, w.target.broker.Throttled(api.UsesProduce)) || isClosed(w.topic.history.leader.Done()) {
		return errMoved
	}
	if w.queue[w.launched].transaction.named {
		w.launchInTransaction(limit)
		return nil
	}
	if err := w.writer.Init(w.ctx, w.target.broker); err != nil {
		return err
	}
	entries, size := w.next(min(mergedBytes, limit/2))
	f := &flight{entries: len(entries), before: w.progress, first: w.writer.Sequence() == 0, done: make(chan struct{})}
	numbers := record.BuilderOptions{ProducerID: w.writer.ID().ID, ProducerEpoch: w.writer.ID().Epoch,
		BaseSequence: w.writer.Sequence()}
	switch b := w.unpack(entries, size, numbers); {
	case b == nil:
		w.progress = f.before
		return nil
	case b.Len() == 0:
		close(f.done)
	default:
		w.writer.Advance(b.Len())
		if err := w.append(w.topic.ctx, b, limit, f); err != nil {
			return err
		}
	}
	w.flights, w.launched = append(w.flights, f), w.launched+f.entries
	return nil
}

// append sends a record batch. Unless it returns an error, f gets the outcome.
func (w *pipeline) append(ctx context.Context, b *record.Builder, limit int, f *flight) (err error) {
	if b.Size() > limit {
		b.SetCompression(record.Zstd)
	}
	req := api.AppendRequest{TopicPartition: w.target.TopicPartition, TopicID: w.topic.id[:],
		DerivedTransactionalID: f.transactionalID}
	if req.Batch, err = b.Take(); err != nil {
		return err
	}
	idempotent.FirstAttempt.Set(req.Batch) // a batch in doubt is never sent again with the same numbers
	if s := w.conn.server; len(req.Batch) > limit && !s.host.LimitsBatches(w.topic.id) {
		req.MaxBytes = s.admin.BatchBytes
	}
	w.target.broker.AppendAsync(ctx, req, func(res api.AppendResult, err error) {
		f.base, f.err = res.BaseOffset, err
		close(f.done)
	})
	return nil
}

// unpack returns nil if it finds an invalid entry. options has the producer's numbers and the attributes.
func (w *pipeline) unpack(entries []*entry, size int, options record.BuilderOptions) *record.Builder {
	defer w.target.broker.Busy()()
	options.Compression, options.MaxBytes = stored.Compression(&entries[0].metadata), w.conn.server.host.MaxMessageBytes
	b := record.NewBuilder(options)
	if w.namesWriter() {
		w.unpacker.Writer = pulsar.Writer(options.ProducerID, options.BaseSequence)
	}
	b.Use(make([]byte, 0, record.HeaderSize+size+size/64))
	for _, e := range entries {
		if e.invalid = w.checkChunk(&e.metadata); e.invalid != nil {
			return nil
		}
		if w.target.name.NonPersistent {
			e.metadata.DeliverAt = 0 // Pulsar delivers such a message at once
		}
		if e.index = b.Len(); w.deduplicates && !w.progress.advance(&e.metadata) {
			e.index = -1
		} else if e.invalid = w.unpacker.Unpack(b, &e.metadata, e.payload); e.invalid != nil {
			return nil
		}
	}
	return b
}

// namesWriter reports whether all brokers know pulsar.Writer. If they did not, they would disagree on message IDs.
func (w *pipeline) namesWriter() bool {
	if !w.target.Ledger.Legacy() {
		return true
	}
	level, _ := w.conn.server.host.Level(feature.Pulsar, api.CodeLeaderNotAvailable)
	return level >= feature.PulsarDelays
}

// land waits for the oldest flight, and sends its receipts.
func (w *pipeline) land() {
	f, s := w.flights[0], w.conn.server
	err := await(s.Aborting, f.done)
	if err == nil {
		err = f.err
	}
	if err != nil {
		w.rewind(f, err)
		return
	}
	out, receipt := make([]byte, 0, 48*f.entries), &wire.SendReceipt{ProducerID: w.id}
	for _, e := range w.queue[:f.entries] {
		receipt.Sequence, receipt.HighestSequence = e.send.Sequence, e.send.HighestSequence
		receipt.ID = w.target.messageID(f.base + record.Offset(e.index))
		if e.index < 0 {
			receipt.ID = wire.MessageID{Ledger: -1, Entry: -1}
		}
		out = wire.Append(out, receipt)
		s.OnRequest("Send", time.Since(e.arrived))
	}
	w.countStored(w.queue[:f.entries])
	w.drop(f.entries)
	w.flights, w.launched = slices.Delete(w.flights, 0, 1), w.launched-f.entries
	w.conn.write(out)
}

// rewind follows the failure of the oldest flight. Entries are appended again only if that was certainly not stored.
func (w *pipeline) rewind(f *flight, err error) {
	for _, later := range w.flights {
		_ = await(w.conn.server.Aborting, later.done)
	}
	w.flights, w.launched, w.progress = nil, 0, f.before
	w.writer.Restart()
	switch code := api.CodeOf(err); {
	case idempotent.OutOfStep(err):
		w.writer.DropID()
		if f.first { // otherwise the partition has forgotten an idle producer
			w.fail(err)
		}
	case codeOf(err) != wire.NotAllowed && code != api.CodeInvalidTopic:
		w.fail(err)
	case f.entries == 1:
		w.queue[0].invalid = err
	default:
		for _, e := range w.queue[:f.entries] {
			e.alone = true
		}
	}
}

// fail closes the producer. The client reconnects, and resends what has no receipt.
func (w *pipeline) fail(err error) {
	if !transient(err) {
		server.Pause(w.ctx, failurePause)
	}
	w.stop(err)
}

// reject refuses the first entry. If the client may resend it, no later entry may be stored: those would be stored
// again with each attempt, or deduplication would acknowledge the refused one.
func (w *pipeline) reject() {
	e := w.queue[0]
	code, skips := rejection(w.conn.version)
	if errors.Is(e.invalid, wire.ErrChecksum) {
		code, skips = wire.ChecksumError, false
	} else if !skips {
		server.Pause(w.ctx, failurePause)
	}
	w.refusedSequence, w.refused = e.metadata.Sequence, e.invalid
	// Any client resends the entry if the refusal is lost with the connection.
	if m := &e.metadata; w.deduplicates && (m.Chunk == nil || *m.Chunk >= m.Chunks-1) {
		skips = false
	}
	if w.drop(1); !skips {
		w.stop(e.invalid)
	}
	sequence := e.send.Sequence
	if code == wire.NotAllowed { // the Java client ignores this error unless it names a batch's last message
		sequence = max(sequence, e.send.HighestSequence)
	}
	w.conn.send(&wire.SendError{ProducerID: w.id, Sequence: sequence, Code: code, Message: textOf(e.invalid)})
}

// rejection returns the code that refuses a client's entry, and whether the client is known to go on with the next one.
func rejection(version string) (code wire.Code, skips bool) {
	switch {
	case strings.HasPrefix(version, "Pulsar-Java"):
		return wire.NotAllowed, true
	case strings.HasPrefix(version, "Pulsar-CPP"): // after any other code it reconnects and resends, without a timeout
		return wire.ChecksumError, true
	case isGoClient(version):
		return wire.UnknownError, false // it would ignore all receipts after NotAllowed
	}
	return wire.NotAllowed, false
}

// checkChunk refuses the rest of a message after one of its chunks. Clients report the outcome of the last chunk.
func (w *pipeline) checkChunk(m *wire.Metadata) error {
	if m.Chunks <= 1 || *m.Chunk == 0 || m.Sequence != w.refusedSequence {
		w.refused = nil
	}
	return w.refused
}
