package queue

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestStandingOfExpiringRecord(t *testing.T) {
	settings, r := Settings{Expire: time.Second}, record.Record{Timestamp: 1000}
	for _, test := range []struct {
		unread bool
		nowMs  int64
		want   Standing
	}{
		{true, 1500, Standing{Stage: StageReady}},
		{true, 60_000, Standing{Stage: StageExpired, Expires: true}},
		{false, 60_000, Standing{Stage: StageSettled, Expires: true}},
	} {
		var got Standing
		got.describeRecord(&r, test.unread, &settings, test.nowMs)
		if got != test.want {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}
