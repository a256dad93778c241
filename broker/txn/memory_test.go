package txn

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pool"
	"github.com/flotilla-log/flotilla/broker/internal/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func TestWorstShapes(t *testing.T) {
	for _, partitions := range []int{1, 33} { // 33 is just past a doubling of the list
		var topics []string
		for i := range partitions {
			topics = append(topics, fmt.Sprint("t", i))
		}
		pooltest.CheckCharge(t, func() (any, int64) {
			m, p := NewMachine(nil), pool.NewReplicated("transactions", 0, hclog.NewNullLogger())
			m.memory = pool.Join(p, m, 0, 0)
			for i := range int64(2000) {
				out := m.Apply(encodeCommand(Limits{}, [][]byte{
					encodeEvent(&Init{ID: fmt.Sprint(i), TimeoutMs: 1, ProducerID: -1, Epoch: -1, Spare: i}),
					encodeEvent(&Register{ID: fmt.Sprint(i), ProducerID: i, Partitions: parts(topics...)}),
				}), time.Now(), 1)
				if results, ok := out.([]Result); !ok || results[1].Err != nil {
					t.Fatal(out)
				}
			}
			return m, p.Usage().Used
		})
	}
}

// A tenant at its share keeps its known IDs, leaves room for others, and gets room again when its IDs expire early.
func TestTenantCannotFillCoordinator(t *testing.T) {
	for _, c := range []struct{ partition, broker int64 }{{64 << 10, 0}, {64 << 20, 64 << 10}} {
		synctest.Test(t, func(t *testing.T) {
			n := newCluster(t).follow()
			n.settings.StateBytesMax = c.partition
			n.ChargeTo(pool.NewReplicated("transactions", c.broker, hclog.NewNullLogger()))
			n.takeOver()
			defer n.LeaderStop()
			another := func(id string) error {
				_, err := n.Init(t.Context(), api.InitTransactionsRequest{TransactionalID: id, Timeout: time.Minute})
				return err
			}
			known := n.init()
			var err error
			for i := 0; err == nil && i < 1000; i++ {
				err = another(strconv.Itoa(i))
			}
			wantCode(t, err, api.CodeStorageFull)
			n.register(known, "a", "b", "c", "d", "e", "f")
			if err := another(tenancy.NewKey("other").Qualify("new")); err != nil {
				t.Error(err)
			}
			time.Sleep(crowdedRetentionMin + 2*forgetEvery)
			if err := another("new"); err != nil {
				t.Error(err)
			}
		})
	}
}
