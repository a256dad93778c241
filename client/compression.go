package client

import "github.com/flotilla-log/flotilla/proto/record"

// Sizes and shares by which a producer decides about compression by itself. Measured with JSON in three
// replicas: batches that LZ4 makes three times smaller cost all processes together as much CPU as
// uncompressed ones, and a quarter of the bytes on disks and networks.
const (
	// autoCompressMin is the size from which on batches are compressed, in bytes. Disks write blocks of that size.
	autoCompressMin = 4 << 10
	// autoSkipMax is how many batches go as they are, at the most, before another one is tried.
	autoSkipMax = 256
)

// autoCompression decides which batches of a partition are compressed, where the program has not said it.
type autoCompression struct {
	skip int // batches that go as they are before the next one is tried
	last int // what skip was after the last batch that did not shrink; 0 if the last one did
}

func (a *autoCompression) choose(size int) record.Compression {
	if size < autoCompressMin {
		return record.None
	}
	if a.skip > 0 {
		a.skip--
		return record.None
	}
	return record.LZ4
}

// learn is told what became of a batch that choose had compressed. One that keeps more than two thirds of its size is
// not worth the work.
func (a *autoCompression) learn(before, after int) {
	if 3*after <= 2*before {
		a.last = 0
		return
	}
	a.last = min(max(1, 2*a.last), autoSkipMax)
	a.skip = a.last
}
