package keyindex

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/flotilla-log/flotilla/proto/record"
)

// ChunkEntries is the most entries that a Chunk needs to hold.
const ChunkEntries = 1 << 18

// Chunk collects the entries of consecutive records, until it reaches To or has Limit entries.
type Chunk struct {
	Entries  []Entry
	Next, To record.Offset // Next is the first offset that has not been added
	Limit    int
	Bytes    int64 // of the batches that were added
	// Terms, unless it is nil, appends the hashes under which a record is listed instead of its key's. The last record
	// may then take the chunk beyond Limit.
	Terms func([]uint64, *record.Record) []uint64

	terms []uint64
}

// Done reports whether the chunk takes no more records.
func (c *Chunk) Done() bool { return c.Next >= c.To || len(c.Entries) >= c.Limit }

var errDone = errors.New("the chunk is complete")

// Add adds the result of a read at Next. It may stop inside a batch. decodeBytes bounds a decompressed batch.
func (c *Chunk) Add(read record.Read, decodeBytes int) error {
	if read.Next <= c.Next {
		return fmt.Errorf("no batch at offset %d", c.Next)
	}
	for _, b := range read.Batches {
		h, err := record.ValidateStored(b)
		if err == nil && h.Count > 0 && !h.Attributes.IsControl() {
			err = record.Walk(b, decodeBytes, c.addRecord)
		}
		if c.Bytes += int64(len(b)); errors.Is(err, errDone) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("batch at offset %d: %w", c.Next, err)
		}
	}
	c.Next = min(read.Next, c.To)
	return nil
}

func (c *Chunk) addRecord(r *record.Record) error {
	if r.Offset < c.Next {
		return nil
	}
	if c.Next = min(r.Offset, c.To); c.Done() {
		return errDone
	}
	c.Next++
	if c.Terms != nil {
		c.terms = c.Terms(c.terms[:0], r)
		for _, term := range c.terms {
			c.Entries = append(c.Entries, Entry{termHash(term), r.Offset})
		}
	} else if r.Key != nil {
		c.Entries = append(c.Entries, Entry{Hash(r.Key), r.Offset})
	}
	return nil
}

// Encode returns a chunk that began at from as a run, for the object store.
func (c *Chunk) Encode(from record.Offset) []byte {
	var b bytes.Buffer
	w := newWriter(&b, footer{Salt: rand.Uint64(), From: from, To: c.Next})
	for _, e := range sorted(c.Entries) {
		w.add(e)
	}
	_ = w.finish() // a Buffer does not fail
	return b.Bytes()
}

// EncodedBytesMax bounds the result of Encode for ChunkEntries offsets.
const EncodedBytesMax = ChunkEntries * entryBytes

// AddEncoded adds the entries of a run that covers Next, regardless of Limit. After an error the chunk is unchanged.
func (c *Chunk) AddEncoded(b []byte) error {
	src := bytes.NewReader(b)
	r, err := openRun(src, src.Size())
	if err != nil {
		return err
	}
	if c.Next < r.From || c.Next >= r.To {
		return fmt.Errorf("%w: it does not cover offset %d", errCorrupt, c.Next)
	}
	entries, blocks := c.Entries, blockReader{run: r, src: src}
	for n := range int(r.Blocks) {
		block, err := blocks.read(n)
		if err != nil {
			return err
		}
		for _, e := range block {
			if c.Next <= e.Offset && e.Offset < c.To {
				entries = append(entries, e)
			}
		}
	}
	c.Entries, c.Next = entries, min(r.To, c.To)
	return nil
}
