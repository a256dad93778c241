package convert

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/proto/record"
)

// batch is one batch of a read.
type batch struct {
	// header is zero if it does not parse.
	header record.Header
	data   []byte
	// first and next bound the batch's offsets.
	first, next record.Offset
	// visible is set if a read_committed consumer gets records from the batch.
	visible bool
}

// walk calls fn for each record. It checks the CRC first, so that corruption never becomes a row that looks valid.
func (b *batch) walk(limit int, fn func(*record.Record) error) error {
	if !record.Intact(b.data) {
		return fmt.Errorf("%w: its CRC is wrong", record.ErrCorrupt)
	}
	return record.Walk(b.data, limit, fn)
}

// offsets finds the partition's log if necessary, and returns its offsets.
func (c *call) offsets(ctx context.Context, p *cursor) (record.Offsets, error) {
	c.worker.beginWait()
	defer c.worker.endWait()
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	if p.log == nil {
		log, err := c.cfg.Log(ctx, c.req.Topic, c.req.TopicID, p.Partition)
		if err != nil {
			return record.Offsets{}, err
		}
		p.log = log
	}
	return p.log.Offsets(ctx)
}

func (c *call) fetch(ctx context.Context, p *cursor, from record.Offset, maxBytes int) (record.Read, error) {
	c.worker.beginWait()
	defer c.worker.endWait()
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	return p.log.Read(ctx, from, maxBytes)
}

// countMissed counts the offsets from a partition's position to its log start, which may lie in the gap of a recovery.
func (c *call) countMissed(ctx context.Context, p *cursor, offsets record.Offsets) int64 {
	read := func(from record.Offset) (record.Read, error) { return c.fetch(ctx, p, from, 1) }
	gaps, _ := record.FindGaps(offsets.LogStart, offsets.Stable, read) // the conversion reports an error that lasts
	return gaps.Distance(p.To.Next, offsets.LogStart)
}

// chunk is the result of one read. It is valid until release.
type chunk struct {
	record.Read
	batches []batch
}

func (k *chunk) release() {
	if k.Release != nil {
		k.Release()
	}
}

// read returns at least one batch, from a stable offset on.
func (c *call) read(ctx context.Context, p *cursor, from record.Offset, maxBytes int) (*chunk, error) {
	read, err := c.fetch(ctx, p, from, maxBytes)
	if err != nil {
		return nil, fmt.Errorf("reading at offset %d: %w", from, err)
	}
	k := &chunk{Read: read}
	k.batches, err = batchesOf(&read, from)
	if err == nil && k.batches[0].first > from {
		err = c.checkRetained(ctx, p, from)
	}
	if err != nil {
		k.release()
		return nil, fmt.Errorf("reading at offset %d: %w", from, err)
	}
	return k, nil
}

// checkRetained fails if retention has overtaken a read. The next call then counts the gap.
func (c *call) checkRetained(ctx context.Context, p *cursor, from record.Offset) error {
	offsets, err := c.offsets(ctx, p)
	if err == nil && offsets.LogStart > from {
		return fmt.Errorf("the log now begins at offset %d", offsets.LogStart)
	}
	return err
}

// batchesOf describes the batches of a read. A batch whose header does not parse has the offsets between its
// neighbours.
func batchesOf(read *record.Read, from record.Offset) ([]batch, error) {
	if len(read.Batches) == 0 || read.Next <= from {
		return nil, errors.New("the log returned no batch")
	}
	batches := make([]batch, len(read.Batches))
	parsed := make([][]byte, 0, len(batches))
	next := read.Next
	for i := len(batches) - 1; i >= 0; i-- {
		b := &batches[i]
		*b = batch{data: read.Batches[i], first: from, next: next, visible: true}
		if h, err := record.ParseHeader(b.data); err == nil {
			b.header, b.first, b.next, b.visible = h, h.BaseOffset, h.Next(), false
			next = b.first
		}
	}
	for i := range batches {
		if b := &batches[i]; !b.visible {
			parsed = append(parsed, b.data)
		} else if i > 0 {
			b.first = batches[i-1].next
		}
	}
	visible, err := record.Visible(parsed, read.Aborted)
	if err != nil {
		return nil, err
	}
	for i := range batches {
		b := &batches[i]
		if len(visible) > 0 && !b.visible && &visible[0][0] == &b.data[0] {
			b.visible, visible = b.header.Count > 0, visible[1:]
		}
	}
	return batches, nil
}
