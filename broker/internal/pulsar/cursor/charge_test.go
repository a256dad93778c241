package cursor

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestWorstCursors(t *testing.T) {
	const ranges = 100_000
	var gaps Set
	for o := range record.Offset(ranges) {
		gaps.Add(Range{2*o + 1, 2*o + 2})
	}
	var empty, described []Event
	for i := range 2000 {
		empty = append(empty, Event{Put, fmt.Sprint(i), Cursor{}})
		described = append(described, Event{Put, fmt.Sprintf("%512d", i), Cursor{Data: make([]byte, 4096)}})
	}
	var pages, removed Pages
	for i := range record.Offset(20_000) {
		pages = append(pages, Page{Range: Range{i * pageOffsets, i*pageOffsets + 1}, Count: 1})
		if i < 19_000 {
			removed = append(removed, Page{Range: pages[i].Range})
		}
	}
	withPages := []Event{{Put, "s", Cursor{}}, {SetPages, "s", Cursor{Pages: pages}}}
	withGaps := Event{Put, "s", Cursor{Acked: gaps}}
	for name, events := range map[string][]Event{
		"cursors":              empty,
		"names and properties": described,
		"pages":                withPages,
		"most pages are gone":  append(withPages, Event{SetPages, "s", Cursor{Pages: removed}}),
		"gaps":                 {withGaps},
		"most gaps are closed": {withGaps, {Acknowledge, "s", Cursor{Acked: Before(2 * ranges * 95 / 100)}}},
	} {
		t.Run(name, func(t *testing.T) {
			pooltest.CheckCharge(t, func() (any, int64) {
				var charged int64
				m := NewMachine()
				m.OnGrowth(func(bytes int64) { charged += bytes })
				if err := m.Apply(Encode(events...), time.Time{}, 1); err != nil {
					t.Fatal(err)
				}
				return []any{m, m.Cursors()}, charged
			})
		})
	}
}
