package raftlog

import (
	"bytes"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestPositionsLeadToTheBytesOfTheirBatches(t *testing.T) {
	fs := &countingFS{FS: newMem(t)}
	l := openLarge(t, fs)
	all := fill(t, l, 500, 100)
	for i := 0; i < len(all); i += 37 {
		offset, at := record.Offset(2*i+1), int64(-1)
		fs.read.Store(0)
		scanned := l.ScanAround(offset, func(batch []byte, position int64) {
			if bytes.Equal(batch, all[i].Data) {
				at = position
			}
		})
		if !scanned || at < 0 || fs.read.Load() > 2*indexInterval {
			t.Fatalf("offset %d: scanned %t, position %d, %d bytes read", offset, scanned, at, fs.read.Load())
		}
		got := make([]byte, len(all[i].Data))
		fs.read.Store(0)
		if !l.ReadPosition(offset, at, got) || !bytes.Equal(got, all[i].Data) || fs.read.Load() != int64(len(got)) {
			t.Fatalf("offset %d: read %d bytes for %d, or others", offset, fs.read.Load(), len(got))
		}
	}
	beyond := l.NextOffset()
	if l.ScanAround(beyond, nil) || l.ReadPosition(beyond, 0, make([]byte, 1)) || l.ReadPosition(0, 1<<30, []byte{0}) {
		t.Error("a read beyond the log has succeeded")
	}
}
