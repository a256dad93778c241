package dispatch

import (
	"context"
	"slices"
	"sort"

	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// A gauge has up to gaugePointsMax points, of which about gaugeResolution span its limit.
	gaugePointsMax, gaugeResolution = 256, 64
	// sampleBytes is how much is read to estimate the size of the records from before a gauge's first point.
	sampleBytes = 4 << 20
	// growthBytes is how much of the records since the last measurement is read.
	growthBytes = 1 << 20
)

// gauge estimates the stored bytes from an offset to the end of the log. Each measurement notes the end of the log and
// the bytes appended so far. Between two such points, all offsets count alike.
type gauge []gaugePoint

type gaugePoint struct {
	offset record.Offset
	bytes  int64 // only differences have a meaning
}

// meter keeps a gauge up to date. The replica counts a batch's bytes when it accepts the batch, which is before the
// batch has committed offsets, and even if it never gets any. That counter alone would give the bytes in flight to
// earlier offsets. So the meter reads the new records, and uses the counter only if they are too many.
type meter struct {
	gauge
	accepted int64 // the replica's counter at the last point
	inFlight int64 // what the counter had beyond the records that were read for the last point
}

// measure returns the bytes from an offset on. The result is most accurate up to limit.
func (l *leader) measure(ctx context.Context, m *meter, from record.Offset, limit int64) (int64, error) {
	if err := l.follow(ctx, m, limit/gaugeResolution); err != nil {
		return 0, err
	}
	from = l.log.Gaps().Pass(from)
	if first := m.gauge[0]; from < first.offset {
		size, err := l.estimate(ctx, from, first.offset)
		if err != nil {
			return 0, err
		}
		m.gauge = slices.Insert(m.gauge, 0, gaugePoint{from, first.bytes - size})
	}
	return m.bytesFrom(from), nil
}

// follow gives the gauge a point at the end of the log.
func (l *leader) follow(ctx context.Context, m *meter, step int64) error {
	offsets := l.log.Offsets()
	end := offsets.HighWatermark
	accepted, _ := l.log.Traffic()
	if len(m.gauge) == 0 || m.gauge[len(m.gauge)-1].offset < offsets.LogStart {
		*m = meter{gauge: gauge{{offset: end}}, accepted: accepted}
	}
	last := m.gauge[len(m.gauge)-1]
	if last.offset >= end {
		return nil
	}
	size, reached, err := l.sample(ctx, last.offset, end, growthBytes)
	if err != nil {
		return err
	}
	counted := accepted - m.accepted
	if reached < end {
		size = max(size, counted+m.inFlight)
	}
	m.accepted, m.inFlight = accepted, max(counted-size, 0)
	m.add(gaugePoint{end, last.bytes + size}, step)
	return nil
}

// sample reads the first records between two offsets. It returns their bytes, and the offset that follows them.
func (l *leader) sample(
	ctx context.Context, from, to record.Offset, maxBytes int,
) (size int64, reached record.Offset, _ error) {
	res, err := l.log.Read(ctx, partition.ReadRequest{Offset: from, MaxBytes: maxBytes})
	if err != nil {
		return 0, from, l.coded(err)
	}
	reached = from
	for _, batch := range res.Batches {
		h, err := record.ParseHeader(batch)
		if err != nil || h.BaseOffset >= to {
			return size, to, err
		}
		reached = h.Next()
		size += scale(int64(len(batch)), record.Distance(max(from, h.BaseOffset), reached),
			record.Distance(h.BaseOffset, reached))
	}
	return size, reached, nil
}

// estimate reads the first records between two offsets. For the rest it assumes the smaller of their average size and
// that of the whole log, so that a few large records do not cause an eviction.
func (l *leader) estimate(ctx context.Context, from, to record.Offset) (int64, error) {
	sampled, reached, err := l.sample(ctx, from, to, sampleBytes)
	if err != nil || reached >= to {
		return sampled, err
	}
	gaps, offsets := l.log.Gaps(), l.log.Offsets()
	rest := gaps.Distance(reached, to)
	return sampled + min(scale(sampled, rest, gaps.Distance(from, reached)),
		scale(l.log.RetainedBytes(), rest, gaps.Distance(offsets.LogStart, offsets.HighWatermark))), nil
}

func scale(n, part, whole int64) int64 {
	return int64(float64(n) * float64(part) / float64(max(whole, 1)))
}

// add notes a later end of the log. It replaces the last point if that is less than step bytes after its predecessor.
func (g *gauge) add(p gaugePoint, step int64) {
	points := *g
	if n := len(points); n > 1 && points[n-1].bytes-points[n-2].bytes < step {
		points = points[:n-1]
	}
	if len(points) >= gaugePointsMax {
		points = slices.Delete(points, 1, 2)
	}
	*g = append(points, p)
}

// bytesFrom needs an offset that is not before the first point.
func (g gauge) bytesFrom(o record.Offset) int64 {
	i := sort.Search(len(g), func(i int) bool { return g[i].offset > o })
	if i == len(g) {
		return 0
	}
	before, after := g[i-1], g[i]
	return g[len(g)-1].bytes - after.bytes +
		scale(after.bytes-before.bytes, record.Distance(o, after.offset), record.Distance(before.offset, after.offset))
}

// startOfLast returns the offset from which on the log has about so many bytes, or the first point. Like Pulsar,
// it rounds toward more messages.
func (g gauge) startOfLast(bytes int64, gaps record.Gaps) record.Offset {
	target := g[len(g)-1].bytes - bytes
	i := sort.Search(len(g), func(i int) bool { return g[i].bytes >= target })
	if i == 0 {
		return g[0].offset
	}
	before, after := g[i-1], g[i]
	count := gaps.Distance(before.offset, after.offset)
	return gaps.Shift(after.offset, scale(count, target-before.bytes, after.bytes-before.bytes)-count)
}
