package quota

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
)

// A user with ever new client IDs gets one bucket for the rest of them, and leaves room for other users.
func TestOneUserCannotFillTheBuckets(t *testing.T) {
	const bucketBytes = 128 // docs/reference/limits.md states the table's size
	synctest.Test(t, func(t *testing.T) {
		table := newBuckets()
		of := func(user string, client int) *bucket {
			return table.of(share{limit: api.ProduceRate, rate: 1, user: user, client: fmt.Sprintf("%0256d", client)})
		}
		pooltest.CheckCharge(t, func() (any, int64) {
			for client := range bucketsMax {
				of("noisy", client).spend(table.now(), time.Hour, false)
			}
			return table, int64(bucketBytes * len(table.byShare))
		})
		if of("noisy", -1).debt(table.now()) == 0 {
			t.Error("a further client ID is not throttled")
		}
		of("quiet", 1).spend(table.now(), time.Hour, false)
		if of("quiet", 1).debt(table.now()) == 0 || of("quiet", 2).debt(table.now()) > 0 {
			t.Error("the clients of another user have no buckets of their own")
		}
	})
}
