package readersmodule

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queues"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A trace has five steps, and none of them writes anything:
//
//  1. The partition says what it has at the offset.
//  2. The sources list the readers, as for ListReaders.
//  3. The source that keeps a reader's position gives that reader's state.
//  4. The dispatcher adds the consumers that hold the message, and the queues that would get its dead letter.
//  5. Readers keep no record of how a message was settled, so the dead-letter topics are searched (deadletters.go).
//
// The steps are no snapshot. A dead letter is stored before its message is settled, so step 5 finds the dead letter of
// each message that step 3 has seen as done.

const (
	// traceStepTimeout bounds each of the steps 2 to 5, so that a source that hangs leaves time for the others.
	traceStepTimeout = 2 * time.Second
	// tracesAtOnce bounds the traces that a broker runs, each of which may decompress a batch of decodedBytesMax.
	tracesAtOnce    = 4
	decodedBytesMax = 64 << 20
)

func (m *Service) serveTraces() {
	methodStandings.Handle(m.route.Peers, route.Coded(m.route, m.survey.onStandings))
	methodOpen.Handle(m.route.Peers, route.Coded(m.route, m.onOpen))
}

// TraceMessage implements readers.Tracer.
func (m *Service) TraceMessage(ctx context.Context, req readers.TraceRequest) (trace readers.Trace, _ error) {
	t, err := m.findTraced(ctx, req.Topic)
	switch {
	case err != nil:
		return trace, err
	case req.Partition < 0 || int(req.Partition) >= len(t.Partitions):
		return trace, errNoPartition(t, req.Partition)
	case req.Offset < 0:
		return trace, api.Errorf(api.CodeInvalidRequest, "the offset is %d: use 0 or greater", req.Offset)
	}
	select {
	case m.tracing <- struct{}{}:
		defer func() { <-m.tracing }()
	case <-ctx.Done():
		return trace, m.route.CallError(ctx.Err(), nil)
	}
	q := module.MessageQuery{Topic: t, Partition: req.Partition, Offset: req.Offset}
	q.Record, err = m.locate(ctx, q, &trace)
	if err != nil || t.Internal || trace.Presence == readers.Unwritten || trace.Presence == readers.Marker {
		return trace, err
	}
	q.Readers = m.traceReaders(ctx, q, req.Reader, &trace)
	if trace.Presence != readers.Aborted {
		m.completeTrace(ctx, q, &trace)
		m.searchDeadLetters(ctx, q)
	}
	for _, r := range q.Readers {
		applyPresence(r, trace.Presence)
		trace.Readers = append(trace.Readers, r.Progress)
	}
	slices.SortFunc(trace.Readers, func(a, b readers.Progress) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return trace, nil
}

func (m *Service) findTraced(ctx context.Context, topic string) (*metadata.Topic, error) {
	m.route.Sync(ctx)
	level, err := m.route.Level(feature.MessageTraces, api.CodeLeaderNotAvailable)
	if err != nil {
		return nil, err
	}
	if level < feature.MessageTraces {
		return nil, api.Errorf(api.CodePolicyViolation,
			"tracing a message needs feature level %d and the cluster has %d: upgrade all brokers first",
			feature.MessageTraces, level)
	}
	return m.route.FindTopic(ctx, topic)
}

func errNoPartition(t *metadata.Topic, partition int32) error {
	return api.Errorf(api.CodeInvalidRequest, "topic %q has no partition %d: they are 0 to %d", t.Name, partition,
		len(t.Partitions)-1)
}

// bounds returns the first offset of a partition and its high watermark.
func (m *Service) bounds(ctx context.Context, tp api.TopicPartition) (start, end record.Offset, _ error) {
	first, err := m.host.Records.ListOffsetAnywhere(ctx, tp, api.Position{Kind: api.PositionEarliest})
	if err != nil {
		return 0, 0, err
	}
	last, err := m.host.Records.ListOffsetAnywhere(ctx, tp, api.Position{Kind: api.PositionLatest})
	return first.Offset, last.Offset, err
}

// locate fills in the presence, the offsets and the transaction. It returns the record, or nil.
func (m *Service) locate(ctx context.Context, q module.MessageQuery, trace *readers.Trace) (*record.Record, error) {
	start, end, err := m.bounds(ctx, q.TopicPartition())
	if err != nil {
		return nil, err
	}
	req := api.FetchAnywhereRequest{TopicPartition: q.TopicPartition(), Offset: q.Offset, MaxBytes: 1}
	if q.Offset < start || q.Offset >= end {
		req.Offset = end // only for the offsets
	}
	read, err := m.host.Records.FetchAnywhere(ctx, req)
	if err != nil {
		return nil, err
	}
	trace.Offsets, trace.Presence = read.Offsets, readers.Compacted
	switch {
	case q.Offset < start:
		trace.Presence = readers.Deleted
		return nil, nil
	case q.Offset >= end:
		trace.Presence = readers.Unwritten
		return nil, nil
	case len(read.Batches) == 0:
		return nil, nil
	}
	h, err := record.ParseHeader(read.Batches[0])
	if err != nil || h.BaseOffset > q.Offset {
		return nil, err
	}
	if h.Attributes.IsControl() {
		trace.Presence = readers.Marker
		return nil, nil
	}
	var finder record.Finder
	if err := finder.Open(read.Batches[0], decodedBytesMax); err != nil {
		return nil, err
	}
	r, found, err := finder.Find(q.Offset)
	if err != nil || !found {
		return nil, err
	}
	return &r, m.classify(ctx, req, h, trace)
}

// classify sets the presence of a record that the log has, in the batch with header h.
func (m *Service) classify(
	ctx context.Context, req api.FetchAnywhereRequest, h record.Header, trace *readers.Trace,
) error {
	trace.Presence = readers.Stored
	if req.Offset >= trace.Offsets.Stable {
		open, err := m.openTransactions(ctx, req.TopicPartition, h.ProducerID)
		if err != nil {
			return err
		}
		// The last one is that of the record's producer, if it has one. Those that began later do not matter.
		open = slices.DeleteFunc(open, func(t readers.OpenTransaction) bool { return t.First > req.Offset })
		if len(open) > 0 {
			m.nameTransactions(ctx, open)
			trace.Presence, trace.Transaction = readers.BehindTransaction, &open[len(open)-1]
			if trace.Transaction.ProducerID == h.ProducerID {
				trace.Presence = readers.InOpenTransaction
			}
			return nil
		}
	}
	if !h.Attributes.IsTransactional() {
		return nil
	}
	req.Isolation = record.ReadCommitted
	read, err := m.host.Records.FetchAnywhere(ctx, req)
	if err != nil {
		return err
	}
	if len(read.Batches) == 0 {
		return api.Errorf(api.CodeLeaderNotAvailable, "the record's transaction is ending: try again")
	}
	visible, err := record.Visible(read.Batches[:1], read.Aborted)
	if len(visible) == 0 {
		trace.Presence = readers.Aborted
	}
	return err
}

// traceReaders lists the readers, and has all sources fill in their states at once.
func (m *Service) traceReaders(
	ctx context.Context, q module.MessageQuery, name string, trace *readers.Trace,
) (all []*module.Traced) {
	listing, cancel := context.WithTimeout(ctx, traceStepTimeout)
	defer cancel()
	list := m.ask(listing, m.sources, module.ReaderQuery{Topic: q.Topic, Name: name})
	trace.Omitted, trace.Unavailable = list.Omitted, list.Unavailable
	owned := map[module.ReaderSource][]*module.Traced{}
	for _, r := range list.Readers {
		one := &module.Traced{Progress: readers.Progress{Kind: r.Kind, Name: r.Name, Stops: r.Stops}}
		owner := list.owners[identity{r.Kind.Family(), r.Name}]
		all, owned[owner] = append(all, one), append(owned[owner], one)
	}
	ctx, cancel = context.WithTimeout(ctx, traceStepTimeout)
	defer cancel()
	errs := make([]error, len(m.sources))
	var wg panics.WaitGroup
	for i, source := range m.sources {
		own := q
		own.Readers = owned[source]
		if len(own.Readers) > 0 {
			wg.Go(func() { errs[i] = source.TraceMessage(ctx, own) })
		}
	}
	wg.Wait()
	for i, source := range m.sources {
		reason := "The reader has no position in this partition."
		if errs[i] != nil {
			reason = "The broker that has the reader's state has not answered."
			trace.Unavailable = append(trace.Unavailable,
				readers.Unavailable{Kinds: source.ReaderKinds(), Err: m.route.CallError(errs[i], nil)})
		}
		for _, r := range owned[source] {
			if r.State == "" {
				r.Set(readers.Undetermined, reason)
			}
		}
	}
	return all
}

func (m *Service) completeTrace(ctx context.Context, q module.MessageQuery, trace *readers.Trace) {
	q.Readers = slices.DeleteFunc(slices.Clone(q.Readers), func(r *module.Traced) bool {
		return !r.Pinned && !r.Unsearchable
	})
	if len(q.Readers) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, traceStepTimeout)
	defer cancel()
	if err := m.host.Modules.Dispatcher.CompleteTrace(ctx, q); err != nil {
		trace.Unavailable = append(trace.Unavailable,
			readers.Unavailable{Kinds: []readers.Kind{readers.Queue}, Err: m.route.CallError(err, nil)})
	}
}

// applyPresence corrects a state for a record that the reader cannot get. Only consumer groups can read uncommitted
// records, and the broker does not know whether they do.
func applyPresence(r *module.Traced, p readers.Presence) {
	const committedOnly = " Unless its members use read_uncommitted, "
	pending := r.State == readers.Waiting || r.State == readers.Scheduled
	uncommitted := p == readers.InOpenTransaction || p == readers.BehindTransaction
	switch group := r.Kind == readers.ConsumerGroup; {
	case r.Kind == readers.KinesisConsumer:
	case !p.HasRecord() && pending:
		r.Progress = readers.Progress{Kind: r.Kind, Name: r.Name}
		r.Set(readers.Skipped, "The record was removed from the log before the reader had finished with it.")
	case !p.HasRecord() && r.State == readers.Done:
		r.Reason += " The record may also have been removed from the log before the reader got it."
	case p == readers.Aborted && group:
		r.Reason += committedOnly + "they skip the message."
	case p == readers.Aborted:
		r.Progress = readers.Progress{Kind: r.Kind, Name: r.Name}
		r.Set(readers.Skipped, "The reader gets no records of aborted transactions.")
	case uncommitted && pending && group:
		r.Reason += committedOnly + "they cannot fetch the message before the transaction ends."
	case uncommitted && pending:
		r.Set(readers.Waiting, "The reader gets nothing from the last stable offset on before the transaction ends.")
	}
}

// ListHolders implements readers.Tracer.
func (m *Service) ListHolders(ctx context.Context, req readers.HoldersRequest) (found readers.Holders, err error) {
	if len(req.Tokens) > readers.AskedMax {
		return found, errTooMany(len(req.Tokens))
	}
	if _, err := m.findTraced(ctx, req.Topic); err != nil {
		return found, err
	}
	locks := make([]module.Lock, len(req.Tokens))
	for i, token := range req.Tokens {
		var ok bool
		locks[i].Partition, locks[i].Offset, locks[i].Turn, ok = queues.DeliveryOf(token)
		if !ok {
			return found, api.Errorf(api.CodeInvalidRequest, "a token is malformed")
		}
	}
	ctx, cancel := context.WithTimeout(ctx, traceStepTimeout)
	defer cancel()
	found.Of, err = m.host.Modules.Dispatcher.Holders(ctx,
		api.QueueRef{Queue: req.Topic, Subscription: req.Subscription}, locks)
	return found, err
}

func errTooMany(n int) error {
	return api.Errorf(api.CodeInvalidRequest, "the request has %d items, and the limit is %d", n, readers.AskedMax)
}
