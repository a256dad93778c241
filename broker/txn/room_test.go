package txn

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestWorstShapes(t *testing.T) {
	for _, partitions := range []int{0, 1, 33} { // 33 is just past a doubling of the list
		var topics []string
		for i := range partitions {
			topics = append(topics, fmt.Sprint("t", i))
		}
		pooltest.CheckCharge(t, func() (any, int64) {
			m, ledger := NewMachine(nil), pool.NewLedger("transactions", 1<<30, 0, nil)
			m.chargeTo(ledger)
			for i := range int64(1800) {
				id := fmt.Sprint(i)
				out := m.Apply(EncodeCommand(Limits{}, &Init{ID: id, TimeoutMs: 1, ProducerID: -1, Epoch: -1, Spare: i},
					&Register{ID: id, ProducerID: i, Partitions: parts(topics...)}), time.Now(), 1)
				if results, ok := out.([]Result); !ok || results[1].Err != nil {
					t.Fatal(out)
				}
			}
			return m, ledger.Usage().Used
		})
	}
}

// A user who takes a new ID for each transaction is refused alone, and only that user's IDs expire early.
func TestOneUserCannotFillCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).follow()
		n.cfg.MemoryBytes = func() int64 { return 64 << 10 }
		n.cfg.Level = func() feature.Level { return feature.TransactionShares }
		n.cfg.Internal = func(id string) bool { return id == "internal" }
		n.takeOver()
		defer n.LeaderStop()
		start := func(user, id string) (api.ProducerID, error) {
			return n.Init(pool.WithUser(t.Context(), api.Principal{Name: user}),
				api.InitTransactionsRequest{TransactionalID: id, Timeout: time.Minute})
		}
		var err error
		for i := 0; err == nil && i < 1000; i++ {
			_, err = start("noisy", fmt.Sprint(i))
		}
		wantCode(t, err, api.CodeStorageFull)
		if _, err := start("noisy", "internal"); err != nil {
			t.Error(err)
		}
		if !errors.Is(err, pool.ErrFull) {
			t.Errorf("clients would retry a new ID forever: %v", err)
		}
		var idle []api.TransactionRef
		for _, id := range []string{"quiet", tenancy.NewKey("other").Qualify("quiet")} {
			producer, err := start("quiet", id)
			if err != nil {
				t.Fatal(err)
			}
			idle = append(idle, api.TransactionRef{TransactionalID: id, Producer: producer})
		}
		<-time.After(crowdedRetentionMin + 2*forgetEvery) // on the virtual clock
		if _, err := start("noisy", "later"); err != nil {
			t.Error(err)
		}
		for _, ref := range idle {
			n.register(ref, "a")
		}
	})
}

// The fixture is a command of level 10. It creates the IDs "old" and "kept", and then forgets the first.
func TestForgetIDFixture(t *testing.T) {
	cmd, err := os.ReadFile("testdata/forget-id.command")
	if err != nil {
		t.Fatal(err)
	}
	m := NewMachine(nil)
	m.Apply(cmd, time.UnixMilli(1000), 1)
	if len(m.producers) != 1 || m.producers["kept"] == nil || m.bytes != m.producers["kept"].bytes() {
		t.Errorf("%v remain, with %d bytes", m.producers, m.bytes)
	}
}
