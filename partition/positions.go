package partition

import "github.com/flotilla-log/flotilla/proto/record"

// ScanAround is raftlog.Log.ScanAround for the committed batches of a leader. It knows nothing of transactions, so it
// is for records that the caller has seen in a Read.
func (r *Replica) ScanAround(offset record.Offset, visit func(batch []byte, position int64)) bool {
	if r.serves() != nil || r.broken() != nil {
		return false
	}
	committed := r.Offsets().HighWatermark
	return r.log.ScanAround(offset, func(batch []byte, position int64) {
		if h, err := record.ParseHeader(batch); err == nil && h.Next() <= committed {
			r.traffic.out.Add(int64(len(batch)))
			visit(batch, position)
		}
	})
}

// ReadPosition is raftlog.Log.ReadPosition at a leader. The caller verifies the bytes.
func (r *Replica) ReadPosition(offset record.Offset, position int64, b []byte) bool {
	if r.serves() != nil || r.broken() != nil {
		return false
	}
	r.traffic.out.Add(int64(len(b)))
	return r.log.ReadPosition(offset, position, b)
}
