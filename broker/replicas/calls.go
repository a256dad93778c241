package replicas

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// What brokers ask one another about their replicas.
var (
	// StatusMethod asks for the replicas' Status, in the order of their names.
	StatusMethod = calls.Method[[]Name, []Status]{
		Number: peercall.ReplicasStatus, Request: calls.ListOf(nameFields), Response: calls.ListOf(statusFields),
	}
	// AgesMethod asks how long ago records were written, in the order of the request; negative: not known here.
	AgesMethod = calls.Method[[]AgeAsked, []time.Duration]{
		Number: peercall.ReplicasAges, Request: calls.ListOf(ageAskedFields),
		Response: calls.ListOf(calls.Int[time.Duration]),
	}
	methodDigests = calls.Method[[]digestAsked, []digestReply]{
		Number: peercall.ReplicasDigests, Request: calls.ListOf(digestAskedFields),
		Response: calls.ListOf(digestReplyFields),
	}
	methodCondemn = calls.Method[condemnRequest, bool]{Number: peercall.ReplicasCondemn, Request: condemnFields,
		Response: calls.Bool}
	methodFiles = calls.Method[Name, raftlog.SealedFiles]{Number: peercall.ReplicasFiles, Request: nameFields,
		Response: sealedFilesFields}
	methodPiece = calls.Method[pieceRequest, []byte]{Number: peercall.ReplicasChunk, Request: pieceFields,
		Response: calls.Bytes}
	methodScrub = calls.Method[Name, struct{}]{Number: peercall.ReplicasScrub, Request: nameFields,
		Response: calls.Nothing}
)

func (m *Manager) handleCalls() {
	peers := m.cfg.Peers
	if peers == nil {
		peers = calls.Contained(m.cfg.Transport, m.cfg.Panics)
	}
	StatusMethod.Handle(peers, m.onStatus)
	AgesMethod.Handle(peers, m.onAges)
	methodDigests.Handle(peers, m.onDigests)
	methodCondemn.Handle(peers, m.onCondemn)
	methodFiles.Handle(peers, m.onFiles)
	methodPiece.Handle(peers, m.onPiece)
	methodScrub.Handle(peers, m.onScrub)
}

// Name identifies a replica on the broker that is asked. An empty ServerID means any replica of the group.
type Name struct {
	Group    transport.GroupID
	ServerID string
}

func nameFields(f *calls.Fields, n *Name) {
	calls.Uint(f, &n.Group)
	calls.String(f, &n.ServerID)
}

// AgeAsked is a record of a partition.
type AgeAsked struct {
	Group  transport.GroupID
	Offset record.Offset
}

func ageAskedFields(f *calls.Fields, a *AgeAsked) {
	calls.Uint(f, &a.Group)
	calls.Int(f, &a.Offset)
}

func (m *Manager) onAges(ctx context.Context, asked []AgeAsked) ([]time.Duration, error) {
	out := make([]time.Duration, len(asked))
	for i, a := range asked {
		out[i] = -1
		h := m.ByGroup(a.Group)
		if h == nil || ctx.Err() != nil {
			continue
		}
		if r := h.Open(); r != nil {
			if age, err := r.BacklogAge(a.Offset); err == nil {
				out[i] = age
			}
		}
	}
	return out, nil
}

// Status is a replica at a glance. The other fields count only if Open is true.
type Status struct {
	Open          bool
	Leads         bool
	Stopping      bool // the broker is, or is set aside, or has just started and serves nobody yet: no leadership for it
	Full          bool // its disk is: no leadership either
	LastIndex     uint64
	LogStart      record.Offset
	HighWatermark record.Offset
	Bytes         int64
	Clean         record.Offset // it was compacted up to here
	Indexing      bool          // its key index is not ready
	Gaps          record.Gaps   // of recoveries; only a leader tells them
	AppliedIndex  uint64        // 0 from older releases
	CondensedEnd  record.Offset // records before it may have been removed
}

func statusFields(f *calls.Fields, s *Status) {
	calls.Bool(f, &s.Open)
	calls.Bool(f, &s.Leads)
	calls.Bool(f, &s.Stopping)
	calls.Bool(f, &s.Full)
	calls.Uint(f, &s.LastIndex)
	calls.Int(f, &s.LogStart)
	calls.Int(f, &s.HighWatermark)
	calls.Int(f, &s.Bytes)
	calls.Int(f, &s.Clean)
	calls.Bool(f, &s.Indexing)
	gaps := s.Gaps.Known()
	calls.List(f, &gaps, calls.Int[record.Offset])
	copy(s.Gaps[:], gaps)
	calls.Uint(f, &s.AppliedIndex)
	calls.Int(f, &s.CondensedEnd)
	s.CondensedEnd = max(s.CondensedEnd, s.Clean) // older releases leave compaction out
}

func (m *Manager) onStatus(_ context.Context, names []Name) ([]Status, error) {
	out := make([]Status, len(names))
	for i, n := range names {
		if h := m.ByGroup(n.Group); h != nil && (n.ServerID == "" || n.ServerID == h.ServerID) {
			out[i] = h.Status()
		}
	}
	return out, nil
}

// Status says how the replica is.
func (h *Replica) Status() Status {
	r := h.Open()
	if r == nil {
		return Status{}
	}
	s, keys := r.Status(), r.KeyIndexStatus()
	var gaps record.Gaps
	if s.Ready {
		gaps = r.Gaps()
	}
	declines := h.m.cfg.Stopping() || !h.m.cfg.Synced() || h.m.SetAside(h.m.cfg.ID)
	return Status{
		Open: s.Err == nil, Leads: s.Ready, Stopping: declines, Full: r.StorageFull() != nil,
		LastIndex: s.LastIndex, LogStart: s.LogStart, HighWatermark: s.HighWatermark, Bytes: s.Bytes, Clean: s.Clean,
		Indexing: keys.Enabled && !keys.Ready, Gaps: gaps, AppliedIndex: s.AppliedIndex, CondensedEnd: r.CondensedEnd(),
	}
}

func digestAskedFields(f *calls.Fields, a *digestAsked) {
	nameFields(f, &a.Name)
	calls.Uint(f, &a.Applied)
}

func digestReplyFields(f *calls.Fields, r *digestReply) {
	calls.Bool(f, &r.Open)
	calls.Uint(f, &r.Digest.Format)
	markFields(f, &r.Digest.Now)
	calls.List(f, &r.Digest.Marks, markFields)
}

func markFields(f *calls.Fields, m *partition.Mark) {
	calls.Uint(f, &m.Index)
	calls.Uint(f, &m.Sum)
}

func condemnFields(f *calls.Fields, r *condemnRequest) {
	nameFields(f, &r.Name)
	calls.String(f, &r.Reason)
}
