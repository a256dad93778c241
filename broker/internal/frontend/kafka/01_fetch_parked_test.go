package kafka

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// notifyingBroker lets a session park partitions, and notes how many a fetch names.
type notifyingBroker struct {
	*fakeBroker
	mu      sync.Mutex
	asked   int
	watches int
}

func (b *notifyingBroker) Fetch(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	b.mu.Lock()
	b.asked = len(req.Partitions)
	b.mu.Unlock()
	results, err := b.fakeBroker.Fetch(ctx, req)
	for i := range results {
		if req.Wake != nil {
			results[i].Source = b
		}
	}
	return results, err
}

func (b *notifyingBroker) NotifyChange(record.Offsets, func()) func() {
	b.count(1)
	return sync.OnceFunc(func() { b.count(-1) })
}

func (b *notifyingBroker) count(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.watches += n
}

func TestFetchSessionLeavesOutIdlePartitions(t *testing.T) {
	b := &notifyingBroker{fakeBroker: newFake()}
	_, addr := serve(t, b, Options{})
	w := dial(t, addr)
	var id, epoch int32
	step := func(req *kmsg.FetchRequest, want string, asked, watches int) {
		t.Helper()
		req.SessionID, req.SessionEpoch = id, epoch
		resp := ask[*kmsg.FetchResponse](w, req)
		id, epoch = resp.SessionID, epoch+1
		b.mu.Lock()
		defer b.mu.Unlock()
		if got := strings.Join(told(resp), " "); got != want || b.asked != asked || b.watches != watches {
			t.Fatalf("request %d: told of %q, with %d partitions in the fetch and %d watches; want %q, %d and %d",
				epoch, got, b.asked, b.watches, want, asked, watches)
		}
	}
	idle := func() *kmsg.FetchRequest {
		req := sessionRequest(12, 0, 0)
		req.MaxWaitMillis = 110
		return req
	}
	step(sessionRequest(12, 0, 0, "0@0", "1@0"), "0 1", 2, 0)
	step(idle(), "", 2, 2)
	step(idle(), "", 0, 2)
	step(sessionRequest(12, 0, 0, "0@0"), "", 1, 2) // a partition that the client names is fetched once

	collecting := idle()
	collecting.MinBytes = 100
	step(collecting, "", 2, 0)
	step(idle(), "", 2, 2)
	step(sessionRequest(12, 0, 0, "-0"), "", 0, 1)

	epoch = epochNone
	step(sessionRequest(12, 0, 0), "", 0, 0)
}
