package commit

import (
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestWhereATableBegins(t *testing.T) {
	for name, c := range map[string]struct {
		replaces, atEnd bool
		known, want     []record.Offset
		rows            []string
		missed          int64
	}{
		"at the start of the log": {want: []record.Offset{1}, rows: []string{"0/1 b", "0/2 c"}},
		"at its end":              {atEnd: true, want: []record.Offset{3}},
		"where the original began": {replaces: true, atEnd: true, known: []record.Offset{2},
			want: []record.Offset{2}, rows: []string{"0/2 c"}},
		"there, whatever the setting is now": {replaces: true, known: []record.Offset{2},
			want: []record.Offset{2}, rows: []string{"0/2 c"}},
		"at 0 in place of an unknown table": {replaces: true,
			want: []record.Offset{0}, rows: []string{"0/1 b", "0/2 c"}, missed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.src.Settings.Mode, w.src.Settings.StartAtEnd = settings.Raw, c.atEnd
				w.src.Replaces, w.src.Start = c.replaces, c.known
				w.logs[0].Produce(0, "a", "b", "c")
				w.logs[0].Trim(1)
				w.start()
				w.expectRows(c.rows...)
				if p := w.published(); !slices.Equal(p.Start, c.want) || p.Missed != c.missed {
					w.Errorf("the progress is %+v", p)
				}
			})
		})
	}
}

func TestAReplacementDoesNotGuessItsStart(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.src.Settings.StartAtEnd, w.src.Replaces = true, true
		w.logs[0].Produce(0, "a=0")
		w.start()
		if p := w.published(); !strings.Contains(p.Stopped, "iceberg.start=earliest") || p.TableUUID != "" {
			w.Fatalf("the progress is %+v", p)
		}
		w.set(func() { w.src.Settings.StartAtEnd = false })
		w.resume()
		w.pass(interval)
		w.expectRows("0/0 a=0")
	})
}

func TestTheStoredFormatOfAStart(t *testing.T) {
	value := encodeStart(&progress{Positions: []position{{}, {Next: 5}, {}}})
	if value != "[0,5]" || !slices.Equal(parseStart(value, 3), []record.Offset{0, 5}) {
		t.Errorf("got %s", value)
	}
	for _, impossible := range []string{"", "null", "[]", "[-1]", "[1,2,3,4]", `[1,"x"]`} {
		if got := parseStart(impossible, 3); got != nil {
			t.Errorf("%q became %v", impossible, got)
		}
	}
}
