package pulsar

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// deduplicatedHeader marks the entries that history counts. It holds the partition's ID, so that a record that was
	// copied from another topic with its headers has no effect.
	deduplicatedHeader = pulsar.HeaderPrefix + "deduplicated"
	// historyBytes limits a snapshot, in which a producer takes its name and at most progressBytes.
	historyBytes  = 960 << 10
	progressBytes = 60
	// snapshotInterval bounds what a new leader has to read.
	snapshotInterval = 5 * time.Second
)

// snapshot is the replicated form of a history.
type snapshot struct {
	Epoch int64 `pb:"1!"`
	// Next is the first offset that Producers does not cover, or -1 if no producer may have written since.
	Next      record.Offset `pb:"2!"`
	Producers []progress    `pb:"3"`
	// Partition is the ID that the entries from Next on carry. Earlier releases omit it, and skip it when they read.
	Partition api.PartitionID `pb:"4"`
}

// progress is how far a producer has come.
type progress struct {
	Name     string        `pb:"1!"`
	Sequence int64         `pb:"2!"` // of the last complete message, or -1
	Offset   record.Offset `pb:"3"`
	// Absent is for how many rounds the producer has not been connected. A snapshot never has it.
	Absent int32 `pb:"7"`
	// These describe an incomplete chunked message. The time tells a resent one from a new one with its sequence ID.
	Chunks        int32 `pb:"4"`
	ChunkSequence int64 `pb:"5"`
	ChunkTime     int64 `pb:"6"`
}

func newestFirst(a, b progress) int { return cmp.Compare(b.Offset, a.Offset) }

// advance counts an entry. It is false for a duplicate.
func (p *progress) advance(m *wire.Metadata) bool {
	switch {
	case m.Sequence <= p.Sequence:
		return false
	case m.Chunks <= 1 || *m.Chunk == m.Chunks-1:
		*p = progress{Name: p.Name, Sequence: max(m.Sequence, m.HighestSequence)}
	case m.Sequence == p.ChunkSequence && m.PublishTime == p.ChunkTime && *m.Chunk < p.Chunks:
		return false
	default:
		p.Chunks, p.ChunkSequence, p.ChunkTime = *m.Chunk+1, m.Sequence, m.PublishTime
	}
	return true
}

// history is what a partition remembers of its producers across leaders. It learns sequence IDs only from the committed
// log, and so never counts a message that could be lost. A snapshot with Next is durable before a producer may send.
type history struct {
	leader pulsar.Leader
	log    api.Log
	tp     api.TopicPartition
	id     api.PartitionID
	tag    record.HeaderField
	epoch  atomic.Int64 // of exclusive access; -1 before the first
	// needsReset is set if turning deduplication off has something to forget. resets counts how often it has.
	needsReset atomic.Bool
	resets     atomic.Int64

	mu   sync.Mutex // held during reads and replication
	next record.Offset
	// writtenAs is the ID that the entries from next on carry. A restored partition has a new ID, so writtenAs differs
	// from id until catchUp has read the entries that the backup has behind its snapshot.
	writtenAs api.PartitionID
	producers map[string]progress
	users     int
	following bool
	saved     []byte
	silence   silence
}

func loadHistory(leader pulsar.Leader, log api.Log, tp api.TopicPartition, id api.PartitionID) (*history, error) {
	s, saved := snapshot{Epoch: -1, Next: -1}, leader.ProducerState()
	if err := wire.Unmarshal(saved, &s); len(saved) > 0 && err != nil {
		return nil, fmt.Errorf("reading the state of Pulsar producers: %w", err)
	}
	h := &history{leader: leader, log: log, tp: tp, next: s.Next, saved: saved, producers: map[string]progress{},
		id: id, writtenAs: cmp.Or(s.Partition, id), tag: record.HeaderField{Key: deduplicatedHeader, Value: tagOf(id)}}
	h.epoch.Store(s.Epoch)
	h.needsReset.Store(len(s.Producers) > 0 || s.Next >= 0)
	for _, p := range s.Producers {
		h.producers[p.Name] = p
		h.silence.counted = max(h.silence.counted, p.Offset+1)
	}
	return h, nil
}

func tagOf(id api.PartitionID) []byte { return strconv.AppendUint(nil, uint64(id), 10) }

// attach returns the progress of a producer that has no append in flight. If it succeeds, detach must follow.
func (h *history) attach(ctx context.Context, s *listener, name string) (progress, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.catchUp(ctx); err != nil {
		return progress{}, err
	}
	if _, known := h.producers[name]; !known {
		if err := h.leader.AdmitProducer(len(h.producers) + h.users); err != nil {
			return progress{}, err
		}
	}
	if h.users == 0 {
		if err := h.save(ctx); err != nil {
			return progress{}, err
		}
	}
	h.needsReset.Store(true)
	if p, known := h.producers[name]; known {
		p.Absent = 0
		h.producers[name] = p
	}
	if h.users++; !h.following {
		h.following = true
		s.Go(func() {
			for server.Pause(s.Stopping, snapshotInterval) {
				if !h.checkpoint(s.Stopping) {
					return
				}
			}
		})
	}
	return h.of(name), nil
}

func (h *history) detach() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.users--
}

// checkpoint reports whether another is needed. After a failure, the last snapshot and the log still have everything.
func (h *history) checkpoint(ctx context.Context) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refresh(ctx) == nil {
		_ = h.save(ctx)
	}
	h.following = h.users > 0
	return h.following
}

// refresh counts the rest of the log. If no producer is attached, a later leader will have nothing to read.
func (h *history) refresh(ctx context.Context) error {
	err := h.catchUp(ctx)
	if err == nil && h.users == 0 {
		h.next = -1
	}
	return err
}

func (h *history) saveEpoch(ctx context.Context) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.save(ctx)
}

func (h *history) of(name string) progress {
	return cmp.Or(h.producers[name], progress{Name: name, Sequence: -1})
}

func (h *history) catchUp(ctx context.Context) error {
	end, err := h.log.ListOffset(ctx, h.tp, api.Position{Kind: api.PositionLatest})
	if err == nil && (h.next < 0 || h.next > end.Offset) {
		h.next = end.Offset
	}
	for err == nil && h.next < end.Offset {
		err = cmp.Or(h.readOn(ctx), ctx.Err())
	}
	if err == nil {
		h.writtenAs = h.id
	}
	return err
}

func (h *history) readOn(ctx context.Context) error {
	const size = 1 << 20
	results, err := h.log.Fetch(ctx, api.FetchRequest{MaxBytes: size, MaxWait: time.Second,
		Partitions: []api.FetchPartition{{TopicPartition: h.tp, Offset: h.next, MaxBytes: size}}})
	if err != nil {
		return err
	}
	read := &results[0]
	if read.Release != nil {
		defer read.Release()
	}
	if api.CodeOf(read.Err) == api.CodeOffsetOutOfRange {
		start, err := h.log.ListOffset(ctx, h.tp, api.Position{Kind: api.PositionEarliest})
		if err == nil && start.Offset > h.next {
			h.next = start.Offset
			return nil
		}
	}
	batches, err := record.Visible(read.Batches, read.Aborted)
	if err := cmp.Or(read.Err, err); err != nil {
		return err
	}
	tag := tagOf(h.writtenAs)
	for _, batch := range batches {
		records, err := h.leader.Ledger().Decode(batch, max(pulsar.DecodedBytesMax, len(batch)))
		if err != nil {
			return err
		}
		for i := range records {
			h.count(&records[i], tag)
		}
	}
	h.next = max(h.next, read.Next)
	return nil
}

func (h *history) count(r *record.Record, want []byte) {
	if tag, _ := r.Header(deduplicatedHeader); r.Offset < h.next || !bytes.Equal(tag, want) {
		return
	}
	if m := new(wire.Metadata); stored.Origin(r, m) && len(m.Producer) <= nameMax {
		p := h.of(m.Producer)
		p.advance(m)
		p.Offset = r.Offset
		h.silence.counted = r.Offset + 1
		h.producers[p.Name] = p
	}
}

// save forgets the producers that have been silent longest if they do not all fit.
func (h *history) save(ctx context.Context) error {
	s, size := snapshot{Epoch: h.epoch.Load(), Next: h.next, Partition: h.writtenAs}, 0
	for _, p := range slices.SortedFunc(maps.Values(h.producers), newestFirst) {
		if size += len(p.Name) + progressBytes; size <= historyBytes {
			p.Absent = 0
			s.Producers = append(s.Producers, p)
		} else {
			delete(h.producers, p.Name)
		}
	}
	b := wire.Marshal(nil, &s)
	if bytes.Equal(b, h.saved) {
		return nil
	}
	h.saved = nil // a failed call may still take effect
	err := h.leader.SaveProducerState(ctx, b)
	if err == nil {
		h.saved = b
	}
	return err
}
