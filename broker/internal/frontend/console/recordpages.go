package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A page of records covers one range of offsets in each partition. The link to the older page has the starts of these
// ranges as the parameter "before", and the link to the newer page has their ends as "after". So paging in one
// direction shows each record once, whatever the timestamps are and however many records arrive meanwhile.

// noCursor stands for a partition that begins where the form says.
const noCursor record.Offset = -1

// recordCursor is where a page begins.
type recordCursor struct {
	// offsets has an entry for each partition that is shown.
	offsets   []record.Offset
	backwards bool
	// given is false for the first page.
	given bool
}

// cursorOf reads the parameters before and after. An offset may be missing, as that of a new partition is.
func (v *recordsView) cursorOf(q *request, partitions int) (recordCursor, error) {
	c := recordCursor{offsets: slices.Repeat([]record.Offset{noCursor}, partitions), backwards: v.From == "newest"}
	text := cmp.Or(q.FormValue("before"), q.FormValue("after"))
	if text == "" || v.Live {
		return c, nil
	}
	c.backwards, c.given = q.FormValue("before") != "", true
	for i, item := range strings.SplitN(text, ",", partitions) {
		if item == "" {
			continue
		}
		n, err := strconv.ParseUint(item, 10, 62)
		if err != nil {
			return c, api.Errorf(api.CodeInvalidRequest, "%.64q is not an offset: choose the topic again", item)
		}
		c.offsets[i] = record.Offset(n)
	}
	return c, nil
}

// takeRows removes the rows of one page from the scans, in the direction of the scans. It takes the rows of each
// partition in the order of their offsets, and chooses between partitions by time.
func takeRows(scans []*scan, backwards bool) (rows []recordRow) {
	precedes := func(x, y *recordRow) bool {
		c := cmp.Or(cmp.Compare(x.Timestamp, y.Timestamp), cmp.Compare(x.Offset, y.Offset),
			cmp.Compare(x.Partition, y.Partition))
		return c < 0 != backwards
	}
	for len(rows) < recordsShown {
		var first *scan
		for _, s := range scans {
			if len(s.rows) > 0 && (first == nil || precedes(&s.rows[0], &first.rows[0])) {
				first = s
			}
		}
		if first == nil {
			break
		}
		rows = append(rows, first.rows[0])
		first.rows = first.rows[1:]
	}
	return rows
}

// covered returns the offsets [from, to) of the partition that the page covers. It follows takeRows.
func (s *scan) covered() (from, to record.Offset) {
	switch {
	case s.newest && len(s.rows) > 0:
		return s.rows[0].Offset + 1, s.origin
	case s.newest:
		return s.reached, s.origin
	case len(s.rows) > 0:
		return s.origin, s.rows[0].Offset
	}
	return s.origin, s.reached
}

// linkPages sets the links to the neighbouring pages. A partition that has failed stays where it was.
func (v *recordsView) linkPages(scans []*scan, c recordCursor) {
	starts, ends := make([]string, len(scans)), make([]string, len(scans))
	older, newer := false, false
	for i, s := range scans {
		from, to := c.offsets[i], c.offsets[i]
		if s.err == nil {
			from, to = s.covered()
			older, newer = older || from > s.start, newer || to < s.end
		}
		if from != noCursor {
			starts[i], ends[i] = strconv.FormatInt(int64(from), 10), strconv.FormatInt(int64(to), 10)
		}
	}
	page := func(direction string, offsets []string) string {
		return link("/records", "topic", v.Topic, "partition", v.Partition, "from", v.From, "at", v.At, "find", v.Find,
			direction, strings.Join(offsets, ","))
	}
	if older {
		v.Older = page("before", starts)
	}
	if newer {
		v.Newer = page("after", ends)
	}
	if c.given && v.Partition != "" { // one command cannot begin at a different offset in each partition
		v.Command = consumeCommand(
			&recordsView{Topic: v.Topic, Partition: v.Partition, From: "offset", At: starts[0], Find: v.Find})
	}
}
