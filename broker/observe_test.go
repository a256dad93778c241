package broker

import (
	"testing"
	"time"
)

func TestSlowSampleDoesNotFreezeTheLag(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{
		100 * time.Millisecond: 9900 * time.Millisecond,
		5 * time.Second:        30 * time.Second,
	} {
		if got := lagPause(took); got != want {
			t.Errorf("a sample of %v is followed by a pause of %v, want %v", took, got, want)
		}
	}
}
