package readersmodule

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
)

func TestHistoryContinuesOnAnotherBroker(t *testing.T) {
	var h readers.History
	joinPoints(&h, metrics.ReaderPoints{Backlog: []int64{3, 0}, AgeMs: []int64{30, 0}, AcksPerSecond: []int64{-1, 1}})
	joinPoints(&h, metrics.ReaderPoints{})
	joinPoints(&h, metrics.ReaderPoints{Backlog: []int64{1, 2, -1, -1}, AgeMs: []int64{10, 20, -1, -1}})
	if got, want := fmt.Sprint(h), "{[1 2 3 0] [10 20 30 0] [-1 -1 -1 1]}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestATenantDisplacesOnlyItsOwnWatches(t *testing.T) {
	var w watches
	orders, ofTenant := &metadata.Topic{Name: "orders"}, &metadata.Topic{Name: tenancy.NewKey("acme").Qualify("orders")}
	modest := keyOf(orders, readers.Subscription, "billing")
	w.add(modest)
	for i := range 2 * watchesMax {
		w.add(keyOf(ofTenant, readers.MQTTSession, fmt.Sprint(i)))
	}
	long := keyOf(orders, readers.MQTTSession, strings.Repeat("x", watchedNameMax+1))
	w.add(long)
	keys := w.current()
	if len(keys) != watchesMax || !slices.Contains(keys, modest) || slices.Contains(keys, long) {
		t.Errorf("%d watches; the other tenant's: %v; the long name: %v", len(keys), slices.Contains(keys, modest),
			slices.Contains(keys, long))
	}
}

func TestARecreatedTopicHasNoHistory(t *testing.T) {
	deleted := keyOf(&metadata.Topic{Name: "orders", ID: [16]byte{1}}, readers.Queue, "orders")
	created := keyOf(&metadata.Topic{Name: "orders", ID: [16]byte{2}}, readers.Queue, "orders")
	set := metrics.New("test")
	set.LookAtReaders(func() map[metrics.ReaderKey]metrics.ReaderSample {
		return map[metrics.ReaderKey]metrics.ReaderSample{deleted: {Backlog: 7}}
	})
	set.Remember(time.Now(), metrics.Disk{}, nil)
	before, after := set.ReaderHistory(deleted, 1).Backlog, set.ReaderHistory(created, 1).Backlog
	if !slices.Equal(before, []int64{7}) || len(after) != 0 {
		t.Errorf("the deleted topic has the history %v, and the new one %v", before, after)
	}
}
