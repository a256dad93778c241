package partition

import (
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestRangeErrorText(t *testing.T) {
	for offset, why := range map[record.Offset]string{
		-1:  "offset -1 is negative",
		49:  "offset 49 has been deleted",
		121: "offset 121 is after the end of the log",
	} {
		err := &RangeError{Name: "orders/3", Offset: offset, LogStart: 50, HighWatermark: 120}
		want := "orders/3: offset out of range: " + why + "; the log starts at offset 50, and its high watermark is 120"
		if got := err.Error(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
