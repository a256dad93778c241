package backup

import (
	"io"
	"slices"

	"github.com/flotilla-log/flotilla/partition/transport"
)

// A backup can have millions of objects, so Create keeps the Ranges and Tiered of its logs in spools:
//
//  1. The coordinator copies the reusable ranges of the previous manifest to a spool, and sends each leader its part.
//  2. A leader walks a partition's catalog into a spool. It has in memory only the extents of the entries on its disk,
//     and only while it uploads that partition.
//  3. The coordinator fetches the leader's spool (see pages.go). It uses none of those logs until it has all pages.
//  4. The coordinator checks the lists, and compresses the manifest into another spool, which gives the size and the
//     CRC that must precede the body.
//
// The presence of objects is looked up in a listing, which is a spool too.

// lists are the extents of a log that are in a spool. Those in the log's own Ranges and Tiered follow them.
type lists struct {
	Ranges section `json:",omitzero"`
	Tiered section `json:",omitzero"`
}

// extents calls visit for each extent of a list, until the first error.
type extents func(visit func(extent) error) error

func (l *partitionLog) eachRange(visit func(extent) error) error {
	return eachOf(l.spooled.Ranges, l.Ranges, visit)
}

func (l *partitionLog) eachTiered(visit func(extent) error) error {
	return eachOf(l.spooled.Tiered, l.Tiered, visit)
}

func eachOf(spooled section, rest []extent, visit func(extent) error) error {
	if err := spooled.each(visit); err != nil {
		return err
	}
	for _, x := range rest {
		if err := visit(x); err != nil {
			return err
		}
	}
	return nil
}

func appendTo(list *[]extent) func(extent) error {
	return func(x extent) error {
		*list = append(*list, x)
		return nil
	}
}

// inMemory returns a copy of the log that needs no spool. A nil log stays nil.
func (l *partitionLog) inMemory() (*partitionLog, error) {
	if l == nil {
		return nil, nil
	}
	whole := &partitionLog{Begin: l.Begin, Cut: l.Cut, Compaction: l.Compaction, Lost: slices.Clone(l.Lost)}
	if err := l.eachRange(appendTo(&whole.Ranges)); err != nil {
		return nil, err
	}
	err := l.eachTiered(appendTo(&whole.Tiered))
	return whole, err
}

// inMemory replaces each log by one that needs no spool.
func (ls logs) inMemory() (err error) {
	for group, l := range ls {
		ls[group], err = l.inMemory()
		if err != nil {
			return err
		}
	}
	return nil
}

// moveTo puts all of the log's Ranges and Tiered in a spool, which other goroutines may use in the same way.
func (l *partitionLog) moveTo(s *spool) error {
	s.copying.Lock()
	defer s.copying.Unlock()
	ranges, err := copyList(s, l.spooled.Ranges, l.Ranges)
	if err != nil {
		return err
	}
	tiered, err := copyList(s, l.spooled.Tiered, l.Tiered)
	if err != nil {
		return err
	}
	l.spooled, l.Ranges, l.Tiered = lists{Ranges: ranges, Tiered: tiered}, nil, nil
	return nil
}

func copyList(to *spool, spooled section, rest []extent) (section, error) {
	if spooled.Bytes <= 0 && len(rest) == 0 {
		return section{}, nil
	}
	list := to.begin()
	if spooled.Bytes > 0 {
		buffer := make([]byte, min(spooled.Bytes, sectionReadBytes))
		if _, err := io.CopyBuffer(&list, spooled.open(), buffer); err != nil {
			return section{}, err
		}
	}
	err := eachOf(section{}, rest, list.add)
	return list, err
}

// places says where the lists of some logs are in their common spool.
type places map[transport.GroupID]lists

func (ls logs) places() places {
	all := places{}
	for group, l := range ls {
		if l.spooled != (lists{}) {
			all[group] = l.spooled
		}
	}
	return all
}

// attach gives logs from another broker their lists, in the copy of that broker's spool.
func (ls logs) attach(all places, s *spool) {
	for group, at := range all {
		if l := ls[group]; l != nil {
			at.Ranges.spool, at.Tiered.spool = s, s
			l.spooled = at
		}
	}
}
