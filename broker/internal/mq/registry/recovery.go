package registry

// lastRecovery returns the ID of the latest recovery if that has taken the registry over, and otherwise "".
func (f *Follower) lastRecovery() string {
	if r := f.route.Metadata.Latest().Recovery; r.Find(f.partition().Group) != nil {
		return r.ID
	}
	return ""
}

// followRecovery gives up the lease and the copy after a recovery, which may have cost the registry its latest
// versions. The same version numbers then stand for other changes, so only a snapshot can replace the copy.
func (f *Follower) followRecovery() {
	if id := f.lastRecovery(); id != "" && id != f.recovery {
		f.recovery, f.diverged = id, true
		f.loseLease("the registry was recovered from a lost quorum")
		f.settled.Store(0)
	}
}
