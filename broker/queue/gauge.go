package queue

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// The classes of a gauge. The messages of one class leave the queue in the order of the log.
const (
	classNone    = iota // no message, or one that was not due when it was read
	classUnlaned        // see laned
	classLanes          // plus the priority
	classes      = classLanes + record.PriorityMax + 1

	classBits = 6
)

// gauge measures the ready messages of a queue with a length limit. It reads each record once, and keeps four bytes for
// each offset of the backlog. It is not replicated: a new leader reads the backlog again.
type gauge struct {
	base    record.Offset
	entries []uint32 // size<<classBits | class, by offset from base, without the holes
	holes   []gaugeHole
	classes []gaugeClass
	open    map[record.Offset]int64 // the sizes of open messages that are ready
	paged   map[page]int64          // the sizes of the pages of skipped messages
}

// gaugeClass sums the entries of a class from an offset on.
type gaugeClass struct {
	from record.Offset
	length
}

// gaugeHole is at least gaugeHoleMin offsets without records, such as the gap of a recovery. Records follow it.
type gaugeHole struct{ from, to record.Offset }

const gaugeHoleMin = 1 << 16

func (g *gauge) end() record.Offset {
	end := g.base + record.Offset(len(g.entries))
	for _, h := range g.holes {
		end += h.to - h.from
	}
	return end
}

// index returns the number of entries before an offset.
func (g *gauge) index(o record.Offset) int {
	i := o - g.base
	for _, h := range g.holes {
		i -= max(min(o, h.to)-h.from, 0)
	}
	return min(int(i), len(g.entries))
}

// dropBefore forgets the offsets before one that is not beyond the end.
func (g *gauge) dropBefore(first record.Offset) {
	g.entries, g.base = g.entries[g.index(first):], first
	g.holes = slices.DeleteFunc(g.holes, func(h gaugeHole) bool { return h.to <= first })
	if len(g.holes) > 0 {
		g.holes[0].from = max(g.holes[0].from, first)
	}
}

// extend adds empty entries up to and including an offset that is not before the end.
func (g *gauge) extend(to record.Offset) {
	if end := g.end(); to-end >= gaugeHoleMin {
		g.holes = append(g.holes, gaugeHole{end, to})
	}
	g.entries = append(g.entries, make([]uint32, to+1-g.end())...)
}

// measure reads the log up to end, and returns the length of the queue's own group.
func (g *gauge) measure(
	ctx context.Context, m *Machine, log Records, end record.Offset, settings *Settings,
) (total length, err error) {
	var from [classes]record.Offset
	var open []record.Offset
	var clock int64
	var pages []page
	start := log.Offsets().LogStart
	m.view("", func(group *group, now int64) {
		for class := range from {
			if from[class] = max(group.next, start); class >= classLanes {
				from[class] = max(group.lane(uint8(class-classLanes)).from, start)
			}
		}
		clock = now
		pages = group.skippedPages()
		if settings.policy.CountDead {
			for _, m := range group.due {
				if m.discarded() || m.free <= now && settings.dead(m, now) {
					open = append(open, m.offset)
				}
			}
		}
		group.free(now, func(m *message) bool {
			if !settings.dead(m, now) {
				open = append(open, m.offset)
			}
			return true
		})
	})
	g.advance(from[:])
	if err := g.read(ctx, log, end, clock, settings); err != nil {
		return total, err
	}
	if total.count = int64(len(open)); settings.policy.MaxBytes >= 0 {
		total.bytes, err = g.bytesOf(ctx, log, open)
	}
	if err != nil {
		return total, err
	}
	for _, c := range g.classes {
		total = total.plus(c.length)
	}
	paged, err := g.measurePages(ctx, log, pages, settings.policy)
	return total.plus(paged), err
}

// measurePages returns the length of pages of skipped messages. It reads them only for a limit on bytes.
func (g *gauge) measurePages(ctx context.Context, log Records, pages []page, policy *Policy) (length, error) {
	var total length
	sizes := map[page]int64{}
	for _, p := range pages {
		total.count += int64(p.left)
		if policy.MaxBytes < 0 {
			continue
		}
		size, known := g.paged[p]
		if !known {
			offsets, err := offsetsOn(log, p)
			if err == nil {
				size, err = new(gauge).bytesOf(ctx, log, offsets)
			}
			if err != nil {
				return total, err
			}
		}
		sizes[p] = size
		total.bytes += size
	}
	g.paged = sizes
	return total, nil
}

// advance subtracts the messages that have left each class. It starts over after a seek back.
func (g *gauge) advance(from []record.Offset) {
	first := slices.Min(from)
	usable := g.classes != nil && first <= g.end()
	for class, c := range g.classes {
		usable = usable && c.from <= from[class]
	}
	if !usable {
		*g = gauge{base: first, classes: make([]gaugeClass, classes), open: g.open, paged: g.paged}
	}
	for class := range g.classes {
		c := &g.classes[class]
		for i, end := g.index(c.from), g.index(from[class]); c.count > 0 && i < end; i++ {
			if entry := g.entries[i]; int(entry%(1<<classBits)) == class {
				c.length = c.plus(length{-1, -int64(entry >> classBits)})
			}
		}
		c.from = from[class]
	}
	g.dropBefore(first)
}

func (g *gauge) read(ctx context.Context, log Records, end record.Offset, now int64, settings *Settings) error {
	if g.end() >= end {
		return nil
	}
	_, err := new(shelf).walk(ctx, log, g.end(), readBytes, func(r *record.Record) bool {
		if r.Offset >= end {
			return false
		}
		class := classUnlaned
		if laned(r) {
			class = classLanes + int(r.PriorityOf())
		}
		g.extend(r.Offset)
		if c := &g.classes[class]; r.Offset >= c.from && settings.due(r) <= now && settings.Filter.Match(r) {
			c.length = c.plus(length{1, int64(len(r.Value))})
			g.entries[len(g.entries)-1] = uint32(len(r.Value))<<classBits | uint32(class) // below batchBytesMax
		}
		return true
	})
	return err
}

// bytesOf sums the values of open messages.
func (g *gauge) bytesOf(ctx context.Context, log Records, offsets []record.Offset) (sum int64, err error) {
	slices.Sort(offsets)
	sizes := make(map[record.Offset]int64, len(offsets))
	var old finder
	for i, offset := range offsets {
		size, known := g.open[offset]
		if !known {
			found, _, err := old.collect(ctx, log, offsets[i:i+1], 1, 1)
			if err != nil {
				return 0, err
			}
			if len(found) > 0 {
				size = int64(len(found[0].Value))
			}
		}
		sizes[offset], sum = size, sum+size
	}
	g.open = sizes
	return sum, nil
}
