package partition

// Task is a kind of background work of a replica; see Config.Contain.
type Task int

const (
	// TaskState applies entries, writes checkpoints and removes segments. The replica cannot run without it.
	TaskState Task = iota
	// TaskRetention seals old segments and decides which records expire. Config.Contain may skip it.
	TaskRetention
)

// Fail stops the replica as a storage error does, and EventFailed follows. Its owner calls Fail when the state in
// memory can no longer be trusted. No final checkpoint is written, so the next Open rebuilds the state from the files.
// Fail does not block.
func (r *Replica) Fail(cause error) { r.fail(cause) }

// contained returns a function that calls f, and fails the replica if f panics.
func (r *Replica) contained(task Task, f func()) func() {
	return func() {
		if err := r.cfg.Contain(task, f); err != nil {
			r.fail(err)
		}
	}
}
