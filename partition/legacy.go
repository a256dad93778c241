package partition

// legacyStateVersion is the format of the state in checkpoints of the first release. It is stateVersion without the
// open transactions and the progress of compaction.
const legacyStateVersion = 1

// LegacyMachine is a Machine whose checkpoints had another format in the first release.
type LegacyMachine interface {
	Machine
	// RestoreLegacy is Restore for a checkpoint that the first release wrote.
	RestoreLegacy([]byte) error
}

// restoreMachine restores a Machine from its part of a state of the given version.
func restoreMachine(m Machine, version byte, state []byte) error {
	if legacy, ok := m.(LegacyMachine); ok && version == legacyStateVersion {
		return legacy.RestoreLegacy(state)
	}
	return m.Restore(state)
}
