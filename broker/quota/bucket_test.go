package quota

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
)

// A user with ever new client IDs gets one bucket for the rest of them, and leaves room for other users.
func TestOneUserCannotFillTheBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		q := New(nil, nil)
		q.LogTo(hclog.New(&hclog.LoggerOptions{Output: &log}), "buckets")
		table := q.buckets
		of := func(user string, client int) *bucket {
			return table.of(share{limit: api.ProduceRate, rate: 1, user: user, client: fmt.Sprintf("%0256d", client)})
		}
		pooltest.CheckCharge(t, func() (any, int64) {
			for client := range bucketsMax {
				of("noisy", client).spend(table.now(), time.Hour, false)
			}
			used, _ := q.Memory()
			return table, used
		})
		if strings.Count(log.String(), "user=noisy") != 1 {
			t.Errorf("want one warning that names the user, got %q", log.String())
		}
		if of("noisy", -1).debt(table.now()) == 0 {
			t.Error("a further client ID is not throttled")
		}
		of("quiet", 1).spend(table.now(), time.Hour, false)
		if of("quiet", 1).debt(table.now()) == 0 || of("quiet", 2).debt(table.now()) > 0 {
			t.Error("the clients of another user have no buckets of their own")
		}
	})
}
