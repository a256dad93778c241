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
)

// gauge estimates the stored bytes from an offset to the end of the log. Each measurement notes the end of the log and
// the bytes appended so far. Between two such points, all offsets count alike.
type gauge []gaugePoint

type gaugePoint struct {
	offset record.Offset
	bytes  int64 // only differences have a meaning
}

// measure returns the bytes from an offset on. The result is most accurate up to limit.
func (l *leader) measure(ctx context.Context, g *gauge, from record.Offset, limit int64) (int64, error) {
	end := l.log.Offsets().HighWatermark
	appended, _ := l.log.Traffic()
	g.add(gaugePoint{end, appended}, limit/gaugeResolution)
	if first := (*g)[0]; from < first.offset {
		size, err := l.estimate(ctx, from, first.offset)
		if err != nil {
			return 0, err
		}
		*g = slices.Insert(*g, 0, gaugePoint{from, first.bytes - size})
	}
	return g.bytesFrom(from), nil
}

// estimate reads the first records between two offsets. For the rest it assumes the smaller of their average size and
// that of the whole log, so that a few large records do not cause an eviction.
func (l *leader) estimate(ctx context.Context, from, to record.Offset) (int64, error) {
	res, err := l.log.Read(ctx, partition.ReadRequest{Offset: from, MaxBytes: sampleBytes})
	if err != nil {
		return 0, l.coded(err)
	}
	sampled, at := int64(0), from
	for _, batch := range res.Batches {
		h, err := record.ParseHeader(batch)
		if err != nil || h.BaseOffset >= to {
			return sampled, err
		}
		at = h.Next()
		sampled += scale(int64(len(batch)), record.Distance(max(from, h.BaseOffset), at), record.Distance(h.BaseOffset, at))
	}
	rest := record.Distance(at, to)
	return sampled + min(scale(sampled, rest, record.Distance(from, at)),
		scale(l.log.RetainedBytes(), rest, record.Distance(res.LogStart, res.HighWatermark))), nil
}

func scale(n, part, whole int64) int64 {
	return int64(float64(n) * float64(part) / float64(max(whole, 1)))
}

// add notes the end of the log. It replaces the last point if that is less than step bytes after its predecessor.
func (g *gauge) add(p gaugePoint, step int64) {
	points := *g
	if n := len(points); n > 1 && (points[n-1].offset == p.offset || points[n-1].bytes-points[n-2].bytes < step) {
		points = points[:n-1]
	} else if n == 1 && points[0].offset == p.offset {
		points = points[:0]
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
func (g gauge) startOfLast(bytes int64) record.Offset {
	target := g[len(g)-1].bytes - bytes
	i := sort.Search(len(g), func(i int) bool { return g[i].bytes >= target })
	if i == 0 {
		return g[0].offset
	}
	before, after := g[i-1], g[i]
	count := record.Distance(before.offset, after.offset)
	return after.offset - record.Offset(count-scale(count, target-before.bytes, after.bytes-before.bytes))
}
