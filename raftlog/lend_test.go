package raftlog

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

// chunkLender lends copies of its chunks, and spoils each when it is given back.
type chunkLender struct {
	*bytes.Reader
	content     []byte
	chunk       int64
	lent, loans int
}

func (l *chunkLender) Lend(pos int64) ([]byte, func(), error) {
	data := slices.Clone(l.content[pos:min((pos/l.chunk+1)*l.chunk, int64(len(l.content)))])
	l.lent++
	l.loans++
	return data, func() {
		spoil(data)
		l.loans--
	}, nil
}

func TestLentReadsReturnTheStoredBatches(t *testing.T) {
	l, batches := logOnDisk(t)
	content, info := exported(t, l, 1, Index(len(batches)))
	o := must(OpenObject(bytes.NewReader(content), info))
	for _, chunk := range []int64{7, 50_000, 300_001, 1 << 20} {
		r := &chunkLender{Reader: bytes.NewReader(content), content: content, chunk: chunk}
		for at := 0; at < len(batches); {
			res := must(o.ReadBatches(r, record.Offset(2*at), info.NextOffset, lentBytesMin))
			n := len(res.Batches)
			if n == 0 || res.Bytes > lentBytesMin || !reflect.DeepEqual(res.Batches, batches[at:at+n]) {
				t.Fatalf("chunks of %d bytes: %d wrong batches from batch %d on", chunk, n, at)
			}
			if res.Release != nil {
				res.Release()
			}
			at += n
		}
		if r.lent == 0 || r.loans != 0 {
			t.Errorf("chunks of %d bytes: %d of %d loans are left", chunk, r.loans, r.lent)
		}
	}
}

func TestLentReadsVerifyEveryFrame(t *testing.T) {
	l, batches := logOnDisk(t)
	content, info := exported(t, l, 1, Index(len(batches)))
	o := must(OpenObject(bytes.NewReader(content), info))
	r := &chunkLender{Reader: bytes.NewReader(content), content: content, chunk: 300_001}
	for _, batch := range batches[:16] { // some are within a chunk, and some are not
		at := bytes.Index(content, batch) + len(batch)/2
		content[at] ^= 1
		_, err := o.ReadBatches(r, 0, info.NextOffset, 2*lentBytesMin)
		if !errors.Is(err, ErrCorruptObject) || r.loans != 0 {
			t.Fatalf("byte %d is changed, and %d loans are left: %v", at, r.loans, err)
		}
		content[at] ^= 1
	}
}
