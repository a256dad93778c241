package fetcher

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// currentFor is how long a mirror at the source's end has no lag without another response.
	currentFor = time.Second
	samplesMax = 256
)

// progress measures the lag of one partition by this broker's clock. Until the mirror reaches an end that this leader
// has seen at the source, it estimates the lag from record timestamps.
type progress struct {
	mu      sync.Mutex
	began   time.Time
	synced  time.Time // the mirror has all that the source had then
	reached bool      // synced comes from a sample
	samples []sample  // ends that the mirror has not reached, the oldest first
	last    sample
	bytes   int64
	err     string
}

// sample is the source's end at a time.
type sample struct {
	at  time.Time
	end record.Offset
}

func newProgress(lastAppend time.Time) *progress {
	p := &progress{began: time.Now(), last: sample{end: -1}}
	if p.synced = p.began; !lastAppend.IsZero() && lastAppend.Before(p.began) {
		p.synced = lastAppend
	}
	return p
}

// estimate takes the lag from the mirror's last batch. A paused or stopped mirror has no other measure, and may have
// been far behind at its last append.
func (p *progress) estimate(ctx context.Context, r *partition.Replica) {
	last, err := lastBatch(ctx, r)
	for err != nil && wake.Pause(ctx, retryMax) && r.IsLeader() {
		last, err = lastBatch(ctx, r)
	}
	if h, err := record.ParseHeader(last); err == nil {
		p.copied(0, h.MaxTimestamp)
	}
}

// copied counts bytes, and notes the timestamp of the mirror's newest batch.
func (p *progress) copied(bytes int, timestampMs int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes += int64(bytes)
	if !p.reached && timestampMs > 0 && timestampMs <= p.began.UnixMilli() {
		p.synced = time.UnixMilli(timestampMs)
	}
}

func (p *progress) fetched(s sample, mirrorEnd record.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.samples) == samplesMax { // dropping samples can only overstate the lag
		for i := range samplesMax / 2 {
			p.samples[i] = p.samples[2*i]
		}
		p.samples = p.samples[:samplesMax/2]
	}
	p.samples, p.last, p.err = append(p.samples, s), s, ""
	p.advance(mirrorEnd)
}

// confirm is fetched for a mirror that is known to have reached the sample's end. For any other, it returns false.
func (p *progress) confirm(s sample) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.samples) > 0 || p.last.end != s.end || p.err != "" {
		return false
	}
	p.last, p.synced = s, s.at
	return true
}

func (p *progress) advance(mirrorEnd record.Offset) {
	for len(p.samples) > 0 && p.samples[0].end <= mirrorEnd {
		p.synced, p.reached, p.samples = p.samples[0].at, true, p.samples[1:]
	}
}

// failed records an error, and reports whether it is the first since a successful fetch.
func (p *progress) failed(err error) (first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	first, p.err = p.err == "", err.Error()
	return first
}

func (p *progress) status(end record.Offset, now time.Time) Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance(end)
	s := Status{End: int64(end), SourceEnd: int64(p.last.end), LagRecords: LagBetween(end, p.last.end),
		LastFetch: p.last.at, Bytes: p.bytes, Error: p.err}
	if s.LagRecords > 0 || p.err != "" || now.Sub(p.last.at) > currentFor {
		s.Lag = max(now.Sub(p.synced), 0)
	}
	return s
}

// LagBetween counts the records that a mirror lacks, without the gaps of recoveries. It is 0 only if the mirror has
// reached the source's end.
func LagBetween(end, sourceEnd record.Offset) int64 {
	if end >= sourceEnd {
		return 0
	}
	return max(record.Distance(end, sourceEnd), 1)
}
