package hotspots

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The bounds of one sample.
const (
	probes       = 32 // reads, about a second of the log apart
	probeBytes   = 16 << 10
	probeRecords = 512      // counted in each read
	batchBytes   = 16 << 20 // of a batch after decompression; larger ones are left out
	sampleBytes  = 8 << 20  // no read begins once this much was read or decompressed

	// keysMax is how many of the hottest keys are shown, each cut to keyBytes.
	keysMax  = 5
	keyBytes = 64
	minShare = 0.05
)

// Key is a frequent key.
type Key struct {
	// Text is the first 64 bytes, quoted and escaped as in Go. Three dots follow if the key is longer.
	Text string
	// Share is the key's part of the sampled bytes, from 0 to 1.
	Share float64
}

// Reader reads partitions at any broker.
type Reader interface {
	FetchAnywhere(context.Context, api.FetchAnywhereRequest) (api.FetchResult, error)
	ListOffsetAnywhere(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error)
}

// SampleKeys returns the heaviest keys of about the last 30 seconds of a partition that receives bytesPerSecond. It
// reads the log back on request, so producers pay nothing for it.
func SampleKeys(ctx context.Context, r Reader, tp api.TopicPartition, bytesPerSecond int64) ([]Key, error) {
	end, err := r.ListOffsetAnywhere(ctx, tp, api.Position{Kind: api.PositionLatest, Isolation: record.ReadCommitted})
	if err != nil {
		return nil, err
	}
	s := sample{seed: maphash.MakeSeed(), counts: map[uint64]count{}, before: end.Offset}
	var start record.Offset
	for i := 0; i < probes && s.before > start && max(s.fetched, s.decoded) < sampleBytes; i++ {
		stride := record.Offset(max(1, bytesPerSecond*s.offsets/max(s.stored, 1)))
		at := max(start, s.before-stride)
		res, err := r.FetchAnywhere(ctx,
			api.FetchAnywhereRequest{TopicPartition: tp, Offset: at, MaxBytes: probeBytes, Isolation: record.ReadCommitted})
		if err = cmp.Or(err, res.Err); err != nil && api.CodeOf(err) == api.CodeOffsetOutOfRange {
			break
		}
		if err == nil {
			err = s.add(res.Read, at)
		}
		if err != nil {
			return nil, err
		}
		start = res.LogStart
	}
	return s.heaviest(), nil
}

type count struct {
	prefix  string // one byte more than is shown
	records int
	bytes   int64
}

// sample counts keys by their hashes, from the newest read to the oldest.
type sample struct {
	seed   maphash.Seed
	counts map[uint64]count
	total  int64         // bytes of all counted records, with or without a key
	before record.Offset // later batches have had their turn

	stored, offsets  int64 // of the counted batches
	fetched, decoded int
}

func (s *sample) add(read record.Read, at record.Offset) error {
	if read.Release != nil {
		defer read.Release()
	}
	batches, err := record.Visible(read.Batches, read.Aborted)
	if err != nil {
		return err
	}
	before, left := s.before, probeRecords
	s.before = at
	s.fetched += read.Bytes
	for _, b := range batches {
		h, err := record.ParseHeader(b)
		if err != nil || h.BaseOffset >= before || left == 0 || s.decoded >= sampleBytes {
			return err
		}
		if h.Count == 0 { // its offsets would make the next stride far too long
			continue
		}
		s.before = min(s.before, h.BaseOffset)
		s.stored, s.offsets = s.stored+int64(len(b)), s.offsets+int64(h.Next()-h.BaseOffset)
		// A large batch is thinned by hash, because a fixed step could fall in step with the producer's keys.
		every := uint64(max(1, int(h.Count)/left))
		err = record.Walk(b, batchBytes, func(r *record.Record) error {
			size := sizeOf(r)
			if s.decoded += size; left > 0 && maphash.Comparable(s.seed, r.Offset)%every == 0 {
				s.count(r.Key, int64(size)*int64(every))
				left--
			}
			return nil
		})
		if errors.Is(err, record.ErrTooLarge) {
			s.decoded += batchBytes
		} else if err != nil {
			return err
		}
	}
	return nil
}

// sizeOf includes the least that the encoding adds.
func sizeOf(r *record.Record) int {
	size := 7 + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += 2 + len(h.Key) + len(h.Value)
	}
	return size
}

func (s *sample) count(key []byte, bytes int64) {
	if s.total += bytes; key == nil {
		return
	}
	hash := maphash.Bytes(s.seed, key)
	c, seen := s.counts[hash]
	if !seen {
		c.prefix = string(key[:min(len(key), keyBytes+1)])
	}
	c.records, c.bytes = c.records+1, c.bytes+bytes
	s.counts[hash] = c
}

func (s *sample) heaviest() (keys []Key) {
	for _, c := range s.counts {
		if share := float64(c.bytes) / float64(s.total); share >= minShare && c.records > 1 {
			text := strconv.Quote(c.prefix[:min(len(c.prefix), keyBytes)])
			if len(c.prefix) > keyBytes {
				text += "..."
			}
			keys = append(keys, Key{text, share})
		}
	}
	slices.SortFunc(keys,
		func(a, b Key) int { return cmp.Or(cmp.Compare(b.Share, a.Share), strings.Compare(a.Text, b.Text)) })
	return keys[:min(len(keys), keysMax)]
}
