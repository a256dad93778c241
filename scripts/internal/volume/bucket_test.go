package volume

import (
	"testing"
	"time"
)

func TestBucketSavesUpOnlyItsBurst(t *testing.T) {
	var b bucket
	now := time.Now()
	for range 2 {
		for _, want := range []time.Duration{0, 0, 50 * time.Millisecond, 150 * time.Millisecond} {
			if got := b.take(now, 60, 600); got != want {
				t.Fatalf("the request waits %s, want %s", got, want)
			}
		}
		now = now.Add(time.Hour)
	}
}
