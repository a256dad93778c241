package topiccmd

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

func TestReaderHistoryTableEndsNowAndKeepsPeaks(t *testing.T) {
	for _, n := range []int{1, historyRows, historyRows + 1, historyPoints - 1, historyPoints} {
		h := client.ReaderHistory{Step: 5 * time.Second, Backlog: make([]int64, n), OldestAgeMs: make([]int64, n),
			AcksPerSecond: make([]int64, n)}
		h.Backlog[0] = 987
		var out strings.Builder
		writeReaderHistory(&out, &h)
		rows := strings.Split(strings.TrimSpace(out.String()), "\n")[1:]
		if len(rows) > historyRows || !strings.Contains(rows[0], "987") || !strings.HasPrefix(rows[len(rows)-1], "now") {
			t.Errorf("%d points:\n%s", n, &out)
		}
	}
}
