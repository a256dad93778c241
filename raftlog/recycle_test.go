package raftlog

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/raft"
)

// inOneBuffer returns copies of entries whose data lie in one buffer, as they arrive at a follower.
func inOneBuffer(entries []*raft.Log) (received []*raft.Log, buffer []byte) {
	for _, e := range entries {
		buffer = append(buffer, e.Data...)
	}
	rest := buffer
	for _, e := range entries {
		c := *e
		c.Data, rest = rest[:len(e.Data)], rest[len(e.Data):]
		received = append(received, &c)
	}
	return received, buffer
}

func TestRecycledBuffersHaveNoReaders(t *testing.T) {
	for seed := range uint64(10) {
		rng, recycled := rand.New(rand.NewPCG(seed, 0)), 0
		opts := testOptions(newMem(t))
		opts.TailCacheBytes, opts.SegmentBytes = 16<<10, 1<<20
		opts.Recycle = func(b []byte) {
			clear(b)
			recycled++
		}
		log := mustOpen(t, opts)
		a := appenderFor(t, log)
		var written, borrowed, kept []*raft.Log
		verify := func(read []*raft.Log) {
			for _, e := range read {
				if !bytes.Equal(e.Data, written[e.Index-1].Data) {
					t.Fatalf("seed %d: entry %d has changed under its reader", seed, e.Index)
				}
			}
		}
		for range 200 {
			offset, first := log.NextOffset(), len(written)
			for range 1 + rng.IntN(3) {
				written = append(written, a.batch(1, 1000, 1))
			}
			received, buffer := inOneBuffer(written[first:])
			mustStore(t, log, received...)
			log.OwnBuffer(received, buffer)
			log.OwnBuffer(inOneBuffer(written[first:])) // a duplicate, which raft does not store
			e := &raft.Log{Index: uint64(first + 1)}
			switch rng.IntN(20) {
			case 0:
				_ = log.GetLog(e.Index, e) // verify notices a failure
				kept = append(kept, e)
			case 1:
				read, _ := log.ReadCached(offset, offset+1, 1)
				e.Data = read.Batches[0]
				kept = append(kept, e)
			case 2, 3, 4, 5:
				verify(borrowed)
				borrowed = nil
				log.Unneeded(Index(e.Index))
			default:
				log.BorrowBatch(e.Index, e)
				borrowed = append(borrowed, e)
			}
		}
		verify(kept)
		mustContain(t, log, written)
		if err := log.Close(); err != nil || recycled < 20 {
			t.Errorf("seed %d: %d buffers were recycled, error %v", seed, recycled, err)
		}
	}
}
