package mirroring

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const partitions = 3

func describe(r *kgo.Record) string {
	return fmt.Sprintf("%d/%09d %d %s", r.Partition, r.Offset, r.Timestamp.UnixMilli(), r.Value)
}

// ledger holds every acknowledged record of the topic orders.
type ledger struct {
	mu      sync.Mutex
	records []string
}

func (l *ledger) sorted() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(slices.Values(l.records))
}

func (l *ledger) add(r *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, describe(r))
}

// produce writes until the region refuses a record, and then delivers that error.
func (l *ledger) produce(t *testing.T, to *region) <-chan error {
	c, refused := connect(t, to.KafkaAddrs()), make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
		defer cancel()
		for i, tick := int32(0), time.Tick(5*time.Millisecond); ; i++ {
			r := &kgo.Record{Topic: "orders", Partition: i % partitions, Value: fmt.Append(nil, <-tick)}
			if err := c.ProduceSync(ctx, r).FirstErr(); err != nil {
				refused <- err
				return
			}
			l.add(r)
		}
	}()
	return refused
}

// grow waits for more acknowledgements.
func (l *ledger) grow(t *testing.T) {
	t.Helper()
	want := len(l.sorted()) + 100
	eventually(t, func() error {
		if n := len(l.sorted()); n < want {
			return fmt.Errorf("%d records acknowledged, want %d", n, want)
		}
		return nil
	})
}

func TestTwoRegions(t *testing.T) {
	var link wan
	var acked ledger
	east, west := startRegion(t, 3, &link), startRegion(t, 3, &link)
	east.run("topic create orders --partitions 3")
	refused := acked.produce(t, east)
	west.run("mirror create dr --topics orders --source " + east.remote)
	west.await("mirror status dr", "mirroring")
	acked.grow(t)

	link.down.Store(true)
	acked.grow(t)
	west.await("mirror status dr", "retrying")
	west.run("mirror status dr")
	link.down.Store(false)

	for i := range 3 {
		east.Kill(i)
		west.Kill((i + 1) % 3)
		acked.grow(t)
		check(t, east.Start(t.Context(), i))
		check(t, west.Start(t.Context(), (i+1)%3))
	}

	switchOver := func(from, to *region) {
		acked.grow(t)
		to.run("mirror promote dr --yes --switchover --reverse " + to.remote)
		if err := <-refused; !errors.Is(err, kerr.PolicyViolation) {
			t.Fatalf("the old source answered its producer with %v", err)
		}
		from.await("mirror status dr", "mirroring")
	}
	switchOver(east, west)
	refused = acked.produce(t, west)
	switchOver(west, east)

	// A last record in each partition shows that no refused record was stored before it.
	c := connect(t, east.KafkaAddrs())
	for p := range int32(partitions) {
		r := &kgo.Record{Topic: "orders", Partition: p, Value: []byte("last")}
		check(t, c.ProduceSync(t.Context(), r).FirstErr())
		acked.add(r)
	}
	want := acked.sorted()
	for name, r := range map[string]*region{"east": east, "west": west} {
		var got ledger
		consume(t, connect(t, r.KafkaAddrs(), kgo.ConsumeTopics("orders")), func(r *kgo.Record) bool {
			got.add(r)
			return len(got.records) >= len(want)
		})
		if !slices.Equal(got.sorted(), want) {
			t.Errorf("the %d records of %s differ from the %d acknowledged", len(got.records), name, len(want))
		}
	}
	t.Logf("compared %d records in both regions", len(want))
}
