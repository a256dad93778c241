package partition

import (
	"math"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestRecentFetchesKeepTheSlowestReader(t *testing.T) {
	var f recentFetches
	at := func(second int) time.Time { return time.Unix(1e9+int64(second), 0) }
	f.note(50, at(0))
	f.note(7, at(29))
	f.note(90, at(31))
	for second, want := range map[int]record.Offset{31: 7, 59: 7, 60: 90, 91: math.MaxInt64} {
		if got := f.lowest(at(second)); got != want {
			t.Errorf("after %d s the lowest fetch is %d, want %d", second, got, want)
		}
	}
}
