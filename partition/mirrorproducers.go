package partition

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/flotilla-log/flotilla/proto/record"
)

// A mirror keeps no producers of its own. Before a planned promotion it takes those of its source, so that they can
// continue and their repeated batches are recognised.
//
//  1. Only IDs from FirstPortableProducerID on are copied. Lower ones may belong to other producers in this cluster.
//  2. The copy holds for one end of the log. The next mirrored batch discards it.

// FirstPortableProducerID is the lowest producer ID that no two clusters are expected to allocate.
const FirstPortableProducerID = 1 << 52

const commandImportProducers = 24

// importProducersCommand replaces the producers of a mirror, if it has this end and no open transaction. It needs
// feature.MirroredState.
//
//	0xF1  version 1 of this package's commands
//	0x18  import producers
//	uvarint  the end of the log
//	the producers without an open transaction, as in a checkpoint, with 0 for their writing clocks
type importProducersCommand struct {
	end       record.Offset
	producers []producer // the one unheard of for longest first
}

func (c importProducersCommand) encode() []byte {
	return c.appendTable([]byte{ownCommandMin | commandVersion, commandImportProducers})
}

func (c importProducersCommand) appendTable(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(c.end)), uint64(len(c.producers)))
	for i := range c.producers {
		b = c.producers[i].encode(b)
	}
	return b
}

func (r *reader) importProducersCommand() importProducersCommand {
	c := importProducersCommand{end: r.offset()}
	var table producerTable
	for n := r.count(maxProducers); n > 0 && r.err == nil; n-- {
		p := r.producer(&table)
		if p == nil {
			break
		}
		if p.id < FirstPortableProducerID || p.n > 0 && p.last().base >= c.end {
			r.fail(errRange)
		}
		c.producers = append(c.producers, *p)
	}
	return c
}

func (c importProducersCommand) apply(s *snapshot) (applied bool) {
	if s.mirror.role.Mode != ModeMirror || s.next != c.end || s.producers.open.len > 0 {
		return false
	}
	s.producers = producerTable{}
	for _, from := range c.producers {
		p := s.producers.take(from.id)
		p.epoch, p.n, p.batches, p.seen = from.epoch, from.n, from.batches, s.writing
		s.producers.idle.push(p)
	}
	return true
}

// ExportProducers returns the end of the log, and the producers that a mirror with that end may take. The table is nil
// if there are none.
func (r *Replica) ExportProducers() (table []byte, end record.Offset) {
	s := r.state
	s.mu.RLock()
	defer s.mu.RUnlock()
	c := importProducersCommand{end: s.next}
	for p := s.producers.idle.oldest; p != nil; p = p.newer {
		if p.id >= FirstPortableProducerID {
			c.producers = append(c.producers, producer{id: p.id, epoch: p.epoch, n: p.n, batches: p.batches})
		}
	}
	if len(c.producers) == 0 {
		return nil, s.next
	}
	return c.appendTable(nil), s.next
}

// ImportProducers gives a mirror a table from ExportProducers. It fails with ErrBusy unless the mirror has the end of
// that table and no open transaction. It needs feature.MirroredState.
func (r *Replica) ImportProducers(ctx context.Context, table []byte) error {
	c := importProducersCommand{end: r.MirrorState().End}
	if len(table) > 0 {
		in := reader{b: table}
		c = in.importProducersCommand()
		if err := in.end(); err != nil {
			return fmt.Errorf("%s: the source's producers: %w", r.cfg.Name, err)
		}
	}
	applied, err := r.propose(ctx, submission{data: c.encode()})
	if err == nil && applied != true {
		return fmt.Errorf("%s: %w: the source's producers are for another end of the log", r.cfg.Name, ErrBusy)
	}
	return err
}
