package recordcmd

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/csvrows"
)

func TestCRInFirstEscapedRowStaysInItsCell(t *testing.T) {
	o := ProduceOptions{MaxLine: 100, csv: csvOptions{columns: "a,b", quoting: csvrows.QuotingBackslash}}
	s := csvSource{options: &o}
	if _, err := s.open(strings.NewReader("1\tx\r\\\ny\n2\tz\n"), io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, want := range [][]string{{"1", "x\r\ny"}, {"2", "z"}} {
		if row, err := s.rows.Next(); err != nil || !slices.Equal(row.Cells, want) {
			t.Errorf("%+v, %v; want %q", row, err, want)
		}
	}
}
