package partition

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	commandRole         = 17
	commandMirrorStatus = 18
)

const (
	mirrorCaughtUp = 1 << iota
	mirrorHasRecords
)

// mirrorState is the replicated part of MirrorState. It is zero in a partition that never had a role.
type mirrorState struct {
	role    Role
	offset  record.Offset
	flags   byte
	stopped string
}

func (m *mirrorState) append(b []byte) []byte {
	b = binary.AppendUvarint(m.role.append(b), uint64(m.offset))
	return appendText(append(b, m.flags), m.stopped)
}

func (r *reader) mirrorState() mirrorState {
	return mirrorState{role: r.role(), offset: r.offset(), flags: r.byte(), stopped: string(r.optionalBytes())}
}

func (a Role) append(b []byte) []byte { return binary.AppendUvarint(append(b, byte(a.Mode)), a.Epoch) }

func (r *reader) role() Role {
	role := Role{Mode: Mode(r.byte()), Epoch: r.uvarint()}
	if role.Mode > ModePromoting || role.Epoch == 0 {
		r.fail(errRange)
	}
	return role
}

// appendText writes what reader.optionalBytes reads.
func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))+1), s...)
}

// roleCommand changes the role. Like a batch, it is dead in an entry of another term.
type roleCommand struct {
	role Role
	term uint64
}

func (c roleCommand) encode() []byte {
	return binary.AppendUvarint(c.role.append([]byte{ownCommandMin | commandVersion, commandRole}), c.term)
}

func (c roleCommand) apply(s *snapshot, term uint64) {
	m := &s.mirror
	from, to := m.role.Mode, c.role.Mode
	if c.term != term || !m.role.precedes(c.role) {
		return
	}
	if from.mirrored() != to.mirrored() {
		if s.producers.open.len > 0 {
			return
		}
		m.flags = 0
		if to.mirrored() { // a promotion keeps the producers of an importProducersCommand
			s.producers = producerTable{}
		}
	}
	if from != to && from != ModePromoting {
		m.offset = s.next
	}
	if from != to && to == ModeMirror && s.next > 0 {
		m.flags = mirrorHasRecords
	}
	m.role, m.stopped = c.role, ""
}

// mirrorStatusCommand stops the mirror of an epoch. Without a reason, it records that the mirror has caught up.
type mirrorStatusCommand struct {
	epoch   uint64
	stopped string
}

func (c mirrorStatusCommand) encode() []byte {
	b := binary.AppendUvarint([]byte{ownCommandMin | commandVersion, commandMirrorStatus}, c.epoch)
	return appendText(b, c.stopped)
}

func (c mirrorStatusCommand) apply(m *mirrorState) {
	switch {
	case m.role != Role{ModeMirror, c.epoch}:
	case c.stopped == "":
		m.flags |= mirrorCaughtUp
	default:
		m.stopped = c.stopped
	}
}

// applyMirrored tracks the transactions of a mirror, which remembers no other producers. Only the leader's extensions
// begin and end transactions, so the contents of a source's batch cannot stop the replica.
func (s *state) applyMirrored(h record.Header, l *raft.Log) error {
	if h.Count > 0 {
		s.mirror.flags |= mirrorHasRecords
	}
	if s.producers.idle.len > 0 { // they were imported for an earlier end, so no transaction is open
		s.producers = producerTable{}
	}
	if err := s.applyCommitted(l.Extensions); err != nil {
		return err
	}
	t, told, err := raftlog.TransactionOf(l.Extensions)
	switch {
	case err != nil || !told:
		return err
	case h.Attributes.IsControl():
		return s.producers.endMirrored(h.ProducerID)
	case s.producers.get(h.ProducerID) != nil:
		return fmt.Errorf("producer %d: %w: a transaction is open already", h.ProducerID, errDiverged)
	}
	p := s.producers.take(h.ProducerID)
	p.epoch, p.open = h.ProducerEpoch, &openTransaction{Transaction: t, since: s.clock}
	s.producers.open.push(p)
	return nil
}

// applyCommitted ends the transactions that raftlog.ExtCommitted lists.
func (s *state) applyCommitted(extensions []byte) error {
	list, _, err := raftlog.FindExtension(extensions, raftlog.ExtCommitted)
	for r := (reader{b: list}); err == nil && len(r.b) > 0; {
		id := r.int63()
		if err = r.err; err == nil {
			err = s.producers.endMirrored(id)
		}
	}
	return err
}

func (t *producerTable) endMirrored(id int64) error {
	p := t.get(id)
	if p == nil || p.open == nil {
		return fmt.Errorf("producer %d: %w: no transaction is open", id, errDiverged)
	}
	t.open.unlink(p)
	t.remove(p)
	return nil
}
