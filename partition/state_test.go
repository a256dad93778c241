package partition

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog"
)

// batchOf builds a batch for traces: n records, of a producer if pid is given, in a transaction with "txn" or "begins".
func batchOf(c traceCommand) []byte {
	var opts []recordtest.Option
	if c.has("pid") {
		opts = append(opts, recordtest.Producer(c.num("pid", 0), int16(c.num("epoch", 0)), int32(c.num("seq", 0))))
	}
	if c.has("txn") || c.has("begins") {
		opts = append(opts, recordtest.Transactional())
	}
	return recordtest.Batch(int(c.num("n", 1)), 8, opts...)
}

// markerOf builds a marker for traces.
func markerOf(c traceCommand) Marker {
	return Marker{
		ProducerID: c.num("pid", 0), Epoch: int16(c.num("epoch", 0)), Commit: c.has("commit"),
		CoordinatorEpoch: int32(c.num("coordinator", 1)), Number: uint64(c.num("number", 0)),
	}
}

// extensionsOf are those of an entry that another leader proposed: "begins" is the number of the transaction that a
// batch begins, "ends" that of a marker, and "word" a command that travels with the batch.
func extensionsOf(c traceCommand) []byte {
	t := raftlog.Transaction{CoordinatorEpoch: int32(c.num("coordinator", 1))}
	switch {
	case c.has("word"):
		return raftlog.AppendExtension(nil, raftlog.ExtCommand, append([]byte{0xE1}, c.args["word"]...))
	case c.has("begins"):
		t.First, t.Number = record.Offset(c.num("base", 0)), uint64(c.num("begins", 0))
	case c.has("ends"):
		t.First, t.Number = record.Offset(c.num("first", 0)), uint64(c.num("ends", 0))
	default:
		return nil
	}
	return t.Extensions()
}

// wordMachine is a Machine that keeps a list of words.
type wordMachine struct {
	words     []string
	unsettled atomic.Int64
}

// Unsettled implements Keeper.
func (m *wordMachine) Unsettled() record.Offset { return record.Offset(m.unsettled.Load()) }

func (m *wordMachine) Apply(cmd []byte, at time.Time, index raftlog.Index) any {
	m.words = append(m.words, string(cmd[1:]))
	return fmt.Sprintf("%s is word %d, at %d", cmd[1:], len(m.words), at.Unix())
}

// Rewind implements Rewinder.
func (m *wordMachine) Rewind(from, to time.Time) {
	m.words = append(m.words, fmt.Sprintf("%d>%d", from.Unix(), to.Unix()))
}
func (m *wordMachine) Checkpoint() ([]byte, error) { return []byte(strings.Join(m.words, " ")), nil }
func (m *wordMachine) Restore(b []byte) error {
	m.words = strings.Fields(string(b))
	return nil
}

// stateStory drives a state machine by hand: each command but checkpoint, restore and show is one log entry.
type stateStory struct {
	s     *state
	index uint64
	saved raftlog.Checkpoint
}

func TestStateTraces(t *testing.T) {
	runTraces(t, "state_*.txt", func(t *testing.T) func(traceCommand) string {
		story := &stateStory{s: &state{host: &wordMachine{}}}
		return story.do
	})
}

func (st *stateStory) do(c traceCommand) string {
	switch c.name {
	case "batch":
		b := batchOf(c)
		term := c.num("term", 1)
		record.Stamp(b, record.Offset(c.num("base", 0)), int32(c.num("stamp", term)))
		return st.apply(c, raft.LogCommand, b)
	case "marker":
		m := markerOf(c)
		b := m.batch(time.Unix(1000, 0))
		record.Stamp(b, record.Offset(c.num("base", 0)), int32(c.num("term", 1)))
		return st.apply(c, raft.LogCommand, b)
	case "trim":
		cmd := trimCommand{logStart: record.Offset(c.num("start", 0)), index: raftlog.Index(c.num("index", 0))}
		return st.apply(c, raft.LogCommand, cmd.encode())
	case "rewind":
		return st.apply(c, raft.LogCommand, rewindCommand{}.encode())
	case "word":
		return st.apply(c, raft.LogCommand, append([]byte{0xE1}, c.args["is"]...))
	case "config":
		conf := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(c.args["server"]), Address: "1"}}}
		return st.apply(c, raft.LogConfiguration, raft.EncodeConfiguration(conf))
	case "unknown":
		return st.apply(c, raft.LogCommand, []byte{0xF9, 1})
	case "checkpoint":
		cp, err := st.s.checkpoint(st.s.applied, st.s.appliedTerm)
		st.saved = cp
		return fmt.Sprintf("saved at index %d, %d bytes, err %v", cp.Index, len(cp.State), err)
	case "restore":
		before := st.s
		st.s = &state{host: &wordMachine{}}
		if err := st.s.restore(st.saved); err != nil {
			return err.Error()
		}
		again, _ := st.s.checkpoint(st.s.applied, st.s.appliedTerm)
		return fmt.Sprintf("restored; encodes to the same: %v; digest as before: %v",
			bytes.Equal(again.State, st.saved.State), before.digest == st.s.digest)
	case "show":
		return st.show()
	}
	return "no such command: " + c.name
}

func (st *stateStory) apply(c traceCommand, typ raft.LogType, data []byte) string {
	st.index++
	l := &raft.Log{Index: st.index, Term: uint64(c.num("term", 1)), Type: typ, Data: data, Extensions: extensionsOf(c),
		AppendedAt: time.Unix(c.num("at", 1000), 0)}
	res, err := st.s.apply(l)
	switch {
	case err != nil:
		return "stop: " + err.Error()
	case (c.name == "batch" || c.name == "marker") && res.accepted:
		return fmt.Sprintf("accepted, next offset %d", st.s.next)
	case c.name == "batch", c.name == "marker":
		return fmt.Sprintf("dead, next offset stays %d", st.s.next)
	case res.value != nil:
		return fmt.Sprint(res.value)
	case c.name == "trim":
		return fmt.Sprintf("log start %d, trim index %d, moved: %v", st.s.logStart, st.s.trimIndex, res.trimmed)
	}
	return "applied"
}

func (st *stateStory) show() string {
	var b strings.Builder
	s := st.s
	fmt.Fprintf(&b, "applied %d, next offset %d, log start %d, clock %d s, digest %016x\n", s.applied, s.next, s.logStart,
		s.clock/1e9, s.digest)
	for p := s.producers.idle.oldest; p != nil; p = p.newer {
		showProducer(&b, p)
	}
	for p := s.producers.open.oldest; p != nil; p = p.newer {
		showProducer(&b, p)
		fmt.Fprintf(&b, "  in transaction %d since offset %d\n", p.open.Number, p.open.First)
	}
	if o := s.offsets(); o.Stable != o.HighWatermark {
		fmt.Fprintf(&b, "last stable offset %d\n", o.Stable)
	}
	if w := s.host.(*wordMachine).words; len(w) > 0 {
		fmt.Fprintf(&b, "words: %v\n", w)
	}
	if len(s.config.Servers) > 0 {
		fmt.Fprintf(&b, "servers of entry %d: %s\n", s.configIndex, s.config.Servers[0].ID)
	}
	return b.String()
}

func showProducer(b *strings.Builder, p *producer) {
	fmt.Fprintf(b, "producer %d epoch %d:", p.id, p.epoch)
	for _, m := range p.batches[:p.n] {
		fmt.Fprintf(b, " %d-%d@%d", m.sequence, m.lastSequence(), m.base)
	}
	b.WriteString("\n")
}
