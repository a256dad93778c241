package partition

import "sync/atomic"

type traffic struct{ in, out atomic.Int64 }

// Traffic returns the bytes of the batches that this replica has accepted as the leader, and of those that it has
// returned to readers, since it opened. Replication counts for neither.
func (r *Replica) Traffic() (in, out int64) { return r.traffic.in.Load(), r.traffic.out.Load() }

// LocalBytes returns the size of the log on this broker's disk.
func (r *Replica) LocalBytes() int64 { return r.log.Size() }
