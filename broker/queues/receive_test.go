package queues

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// TestPollPauses: a leader that has messages and cannot give them out is asked some ten times a second.
func TestPollPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		takes := 0
		_, err := poll(t.Context(), time.Second, func() bool { return false }, func() ([]api.Delivery, error) {
			if takes++; takes > 20 {
				t.Fatal("it spins")
			}
			return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "cut off")
		}, func(time.Duration) {})
		if api.CodeOf(err) != api.CodeCoordinatorNotAvailable || takes < 10 {
			t.Errorf("%v after %d takes", err, takes)
		}
	})
}
