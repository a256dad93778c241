package partition

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// restoredTermJump is added to the term of a backup, since clients have seen the leader epochs that followed it. All
// replicas must add the same, so changing it needs a feature level.
const restoredTermJump = 10_000

// forgetProducersCommand empties the producer table of a restored partition. Its IDs and sequence numbers belong to
// another history, and would make new batches look like retries.
//
//	0xF1  version 1 of this package's commands
//	0x10  forget producers
type forgetProducersCommand struct{}

const commandForgetProducers = 16

func (forgetProducersCommand) encode() []byte {
	return []byte{ownCommandMin | commandVersion, commandForgetProducers}
}

// Backup is a partition as a backup holds it.
type Backup struct {
	Begin      []byte // the encoded checkpoint before the first entry; nil: the log begins with entry 1
	Cut        raftlog.Checkpoint
	Compaction raftlog.Compaction
	// Fill adds the entries from Begin to Cut. A group with Config.OnlyMachine has none.
	Fill func(*raftlog.Import) error
	// Committed reports whether a transaction without its marker had been committed. The others are aborted.
	Committed func(producerID int64, number uint64) bool
	Time      time.Time
}

// RestoredMachine is a Machine of a group with Config.OnlyMachine whose state changes when it is restored from a
// backup.
type RestoredMachine interface {
	// AfterRestore must be deterministic. committed is Backup.Committed.
	AfterRestore(committed func(producerID int64, number uint64) bool) error
}

// TransactionalMachine is a Machine of a partition with records that takes part in transactions.
type TransactionalMachine interface {
	// EndTransactions returns a command that ends them all after a restore, or nil if there are none. It must be
	// deterministic. committed is Backup.Committed.
	EndTransactions(committed func(producerID int64, number uint64) bool) []byte
}

// Restore builds the log of a new group with the servers cfg.Initial in an empty directory. Each of them builds the
// same entries. The caller must store the returned term as raft's before Open, or empty the directory after an error or
// a crash.
func Restore(cfg Config, b Backup) (term uint64, err error) {
	s := &state{host: cfg.Machine}
	if err := s.restore(b.Cut); err != nil {
		return 0, err
	}
	if cfg.OnlyMachine {
		if err := b.beginAtCut(s); err != nil {
			return 0, err
		}
	}
	im, err := raftlog.BeginImport(raftlog.Options{FS: cfg.FS, Dir: cfg.Dir, Logger: cfg.Logger, Now: cfg.Now}, b.Begin)
	if err == nil {
		err = b.Fill(im)
	}
	if err != nil {
		return 0, err
	}
	log, err := im.Finish(b.Cut, b.Compaction)
	if err != nil {
		return 0, err
	}
	term = b.Cut.Term + restoredTermJump
	err = s.appendOffline(log, term, b.finalEntries(s, term, cfg.Initial))
	return term, errors.Join(err, log.Close())
}

// beginAtCut makes the state the beginning of the log. No replica replays older entries, so the Machine may change it.
func (b *Backup) beginAtCut(s *state) (err error) {
	if m, ok := s.host.(RestoredMachine); ok {
		if err := m.AfterRestore(b.Committed); err != nil {
			return err
		}
	}
	if b.Cut, err = s.checkpoint(s.applied, s.appliedTerm); err == nil {
		b.Begin, err = b.Cut.Encode()
	}
	return err
}

// finalEntries end all transactions and replace the servers.
func (b *Backup) finalEntries(s *state, term uint64, servers []raft.Server) (entries []*raft.Log) {
	config := &raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{Servers: servers})}
	if s.mirror.role.Mode.mirrored() { // the source or a promotion ends a mirror's transactions
		return []*raft.Log{config}
	}
	for p := s.producers.open.oldest; p != nil; p = p.newer {
		m := Marker{ProducerID: p.id, Epoch: p.epoch, Commit: b.Committed(p.id, p.open.Number),
			CoordinatorEpoch: p.open.CoordinatorEpoch}
		batch := m.batch(b.Time)
		record.Stamp(batch, s.next+record.Offset(len(entries)), int32(term))
		entries = append(entries, &raft.Log{Data: batch, Extensions: p.open.Extensions()})
	}
	if m, ok := s.host.(TransactionalMachine); ok {
		if cmd := m.EndTransactions(b.Committed); cmd != nil {
			entries = append(entries, &raft.Log{Data: cmd})
		}
	}
	return append(entries, &raft.Log{Data: forgetProducersCommand{}.encode()}, config)
}

// appendOffline applies and stores entries without raft. The checkpoint behind them makes them count as committed.
func (s *state) appendOffline(log *raftlog.Log, term uint64, entries []*raft.Log) error {
	for _, e := range entries {
		e.Index, e.Term = uint64(s.applied+1), term
		if _, err := s.apply(e); err != nil {
			return err
		}
	}
	if err := log.StoreLogs(entries); err != nil {
		return err
	}
	cp, err := s.checkpoint(s.applied, term)
	if err != nil {
		return err
	}
	return log.WriteCheckpoint(cp)
}
