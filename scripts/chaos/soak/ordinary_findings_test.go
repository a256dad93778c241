package main

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

func TestOnlyTrueNoticesAboutPartitionsPass(t *testing.T) {
	now, seen := time.Now(), seenCommits{}
	for seconds := int64(0); seconds <= 120; seconds += 5 {
		at := now.Add(time.Duration(seconds-120) * time.Second)
		seen.note("g", "t/0", seconds, at)
		seen.note("g", "t/1", min(seconds, 30), at)
	}
	for c, want := range map[client.Concern]bool{
		{What: "Group g: w at h has committed nothing in t/1 for 1 minute, and the lag there is 9."}:   true,
		{What: "Group g: w at h has committed nothing in t/1 for 2 minutes, and the lag there is 9."}:  false,
		{What: "Group g: w at h has committed nothing in t/0 for 1 minute, and the lag there is 9."}:   false,
		{What: "Group x: w at h has committed nothing in t/1 for 1 minute, and the lag there is 9."}:   false,
		{What: "Group g: w at h has committed nothing for 1 minute, and the lag of its partitions is"}: false,
		{What: "Group g: w at h has committed nothing in t/1 for 1 minute, and so on", Urgent: true}:   false,
	} {
		if seen.confirms(c, now) != want {
			t.Errorf("%+v: want %t", c, want)
		}
	}
}
