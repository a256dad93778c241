package txn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestBeginFencesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t).lead()
		defer n.LeaderStop()
		req := api.InitTransactionsRequest{TransactionalID: "x", Timeout: time.Minute}
		seen := map[api.ProducerID]bool{}
		begin := func(rest time.Duration, free bool) api.ProducerID {
			t.Helper()
			p, err := n.Begin(t.Context(), req, rest)
			if free != (err == nil) || free && seen[p] || !free && api.CodeOf(err) != api.CodeConcurrentTransactions {
				t.Fatalf("got %v, %v", p, err)
			}
			seen[p] = true
			return p
		}
		first := begin(time.Hour, true)
		begin(0, false)
		if open, _ := n.OpenWith(func(Participant) bool { return true }); len(open) != 1 {
			t.Fatalf("a recovery finds %v", open)
		}
		_, err := n.End(t.Context(), api.EndTransactionRequest{Commit: true, NextEpoch: true,
			TransactionRef: api.TransactionRef{TransactionalID: "x", Producer: first}})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		begin(time.Hour, false)
		begin(0, true)

		time.Sleep(req.Timeout + time.Second) // virtual time, in which the empty transaction times out
		req.Timeout = time.Second
		begin(0, true)
		if d, _ := n.Describe("x"); d.Timeout != time.Second || d.State != Ongoing.String() {
			t.Fatalf("got %+v", d)
		}
	})
}
