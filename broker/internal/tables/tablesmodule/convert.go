package tablesmodule

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/recordschemas"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// A conversion occupies one of the 256 calls that a broker handles at a time for as long as it takes. So a broker
	// has at most askedMax of them under way at each other one, and accepts at most servedMax from all.
	askedMax, servedMax = 4, 64
	// convertTimeout leaves the leader time for its checks and its reply.
	convertTimeout = convert.Timeout + 15*time.Second
	// recordsBytesMax is the most that a stored batch has after decompression.
	recordsBytesMax = 64 << 20
)

const methodConvert = peers.JSON[*convert.Request, *convert.Result](peercall.TablesConvert)

// slots has, for each broker ID, a channel with an element for each call that is under way.
type slots struct{ byBroker sync.Map }

func (s *slots) of(id api.BrokerID) chan struct{} {
	found, _ := s.byBroker.LoadOrStore(id, make(chan struct{}, askedMax))
	return found.(chan struct{})
}

func (m *Module) askToConvert(ctx context.Context, to api.BrokerID, req *convert.Request) (*convert.Result, error) {
	slots := m.asking.of(to)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// A frozen broker never answers, so the call ends when another one leads a partition of the request.
	tp := api.TopicPartition{Topic: req.Topic}
	if len(req.From) > 0 {
		tp.Partition = req.From[0].Partition
	}
	ctx, cancel := m.route.Attempt(ctx, tp, to, convertTimeout)
	defer cancel()
	result, err := methodConvert.Call(ctx, m.route.Peers, metadata.ServerAddress(to), req)
	if err != nil {
		return nil, err
	}
	return cmp.Or(result, &convert.Result{}), nil
}

func (m *Module) onConvert(ctx context.Context, req *convert.Request) (*convert.Result, error) {
	select {
	case m.serving <- struct{}{}:
		defer func() { <-m.serving }()
	default:
		return nil, api.Errorf(api.CodeThrottled, "broker %d already has %d conversions to do", m.route.ID, servedMax)
	}
	if req == nil {
		return nil, api.Errorf(api.CodeInvalidRequest, "the request to convert records is empty")
	}
	v, err := m.admit(ctx, req)
	if err != nil {
		return nil, err
	}
	var reads atomic.Int64
	result, err := convert.Convert(ctx, convert.Config{
		Log: func(ctx context.Context, topic string, id [16]byte, p int32) (convert.Log, error) {
			return m.openLog(ctx, api.TopicPartition{Topic: topic, Partition: p}, id, &reads)
		},
		Schemas: func(req *convert.Request) convert.Schemas {
			return m.schemasOf(v.topic, req, reads.Load)
		},
		Open: m.opener(v), Budget: m.budget, RecordsBytesMax: recordsBytesMax, Panics: m.route.Panics,
	}, req)
	if err != nil {
		return nil, err
	}
	for _, r := range result.Ranges {
		m.convertedRows.Add(r.Rows)
	}
	return result, nil
}

func (m *Module) schemasOf(t *metadata.Topic, req *convert.Request, reads func() int64) convert.Schemas {
	return recordschemas.New(recordschemas.Config{Registry: m.cfg.Registry, Topic: t.Name,
		Settings: t.Settings, Ledger: pulsar.LedgerOf(t.Incarnation), Mode: req.Mode,
		Subject: req.Subject, Columns: req.Columns, Debezium: req.Debezium, Reads: reads})
}

// admit repeats the committer's checks, because the committer may be an old one, or have another configuration.
func (m *Module) admit(ctx context.Context, req *convert.Request) (*view, error) {
	v, err := m.currentView(ctx, req.Topic)
	switch {
	case err != nil:
		return nil, err
	case m.route.Metadata.Level() < feature.Tables:
		return nil, api.Errorf(api.CodeLeaderNotAvailable, "broker %d is not at feature level %d yet", m.route.ID,
			feature.Tables)
	case v.topic == nil || v.topic.ID != req.TopicID:
		return nil, api.Errorf(api.CodeUnknownTopicOrPartition, "topic %q was deleted", req.Topic)
	case v.table != nil && (v.table.External != v.external || v.conflict() != ""):
		return nil, api.Errorf(api.CodeInvalidConfig, "broker %d has another --iceberg-catalog or --object-store than "+
			"the table's committer", m.route.ID)
	}
	if err := v.checkWritable(); err != nil {
		return nil, err
	}
	return v, m.files.Fence.CheckWrite(ctx)
}

// leaderLog implements convert.Log. It reads the replica itself, so it is no fetch: it has no quota, no read-ahead and
// no consumer's position.
type leaderLog struct {
	route   *route.Router
	replica *partition.Replica
	reads   *atomic.Int64
}

func (m *Module) openLog(
	ctx context.Context, tp api.TopicPartition, id [16]byte, reads *atomic.Int64,
) (convert.Log, error) {
	h, err := m.route.LedHere(ctx, tp)
	if err != nil {
		return nil, err
	}
	if t, _ := h.Assigned(); t.ID != id {
		return nil, route.UnknownPartition(tp)
	}
	replica, err := m.route.RecordsOf(h)
	if err != nil {
		return nil, err
	}
	if replica.ReadOnly() { // a promotion reaches the partitions after the metadata
		return nil, fmt.Errorf("partition %d: %w", tp.Partition, partition.ErrReadOnly)
	}
	return &leaderLog{m.route, replica, reads}, nil
}

func (l *leaderLog) Offsets(ctx context.Context) (record.Offsets, error) {
	term, err := l.replica.Serving()
	if err != nil {
		return record.Offsets{}, err
	}
	offsets := l.replica.Offsets()
	return offsets, l.route.Confirm(ctx, l.replica, term)
}

func (l *leaderLog) Read(ctx context.Context, from record.Offset, maxBytes int) (record.Read, error) {
	defer l.reads.Add(1)
	result, err := l.replica.Read(ctx,
		partition.ReadRequest{Offset: from, MaxBytes: maxBytes, Isolation: record.ReadCommitted})
	return result.Read, err
}
