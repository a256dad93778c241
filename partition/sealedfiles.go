package partition

import (
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// CondensedEnd is the offset before which the log may have gaps; see raftlog.Log.CondensedEnd.
func (r *Replica) CondensedEnd() record.Offset { return r.log.CondensedEnd() }

// SealedFiles lists the files that a new replica can take over; see raftlog.Log.SealedFiles.
func (r *Replica) SealedFiles() (raftlog.SealedFiles, error) { return r.log.SealedFiles() }

// ReadSealed reads up to n bytes of such a file; see raftlog.Log.ReadSealed.
func (r *Replica) ReadSealed(f raftlog.SealedFile, offset int64, n int) ([]byte, error) {
	return r.log.ReadSealed(f, offset, n)
}

// Export streams committed entries as an object; see raftlog.Log.Export.
func (r *Replica) Export(first, last raftlog.Index) (*raftlog.Export, error) {
	return r.log.Export(first, last)
}
