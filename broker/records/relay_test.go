package records

import (
	"testing"
	"time"
)

func TestRoundLastsAsLongAsItsNewestSubmission(t *testing.T) {
	now := time.Now()
	after := func(d time.Duration) *submission { return &submission{deadline: now.Add(d)} }
	round := []*relayBatch{
		{parts: []*submission{after(time.Millisecond), after(30 * time.Second)}},
		{parts: []*submission{after(time.Second)}},
	}
	if left := deadlineOf(round).Sub(now); left != 30*time.Second {
		t.Errorf("the round has %s", left)
	}
}
