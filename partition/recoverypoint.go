package partition

// RecoveryBytes is how many bytes the replica would scan and replay after a crash, as far as AdvanceRecoveryPoint can
// spare them. It waits neither for the disk nor for the state machine.
func (r *Replica) RecoveryBytes() int64 { return r.log.RecoveryBytes() + r.fsm.replayBytes.Load() }

// AdvanceRecoveryPoint shortens the next start after a crash. It queues a checkpoint, and advances the log's recovery
// point (raftlog.Log.AdvanceRecoveryPoint). Each is valid without the other, so their order does not matter.
func (r *Replica) AdvanceRecoveryPoint() error {
	err := r.broken()
	if err != nil {
		return err
	}
	r.contained(TaskState, func() { err = r.fsm.saveEarly() })()
	if err != nil {
		return err
	}
	return r.log.AdvanceRecoveryPoint()
}

// saveEarly hands over a checkpoint before its interval has passed, if that is worth its size.
func (f *fsm) saveEarly() error {
	f.state.mu.Lock()
	defer f.state.mu.Unlock()
	if f.replayBytes.Load() == 0 {
		return nil
	}
	return f.saveAt(f.state.applied, f.state.appliedTerm)
}

// noteReplay updates replayBytes after entries were applied. A state that an error has interrupted must not be saved.
// The caller holds the state's lock.
func (f *fsm) noteReplay(err error) {
	if err != nil || f.sinceCheckpoint < spacingFactor*f.stateBytes {
		f.replayBytes.Store(0)
		return
	}
	f.replayBytes.Store(f.sinceCheckpoint)
}
