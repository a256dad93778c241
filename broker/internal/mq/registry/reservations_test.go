package registry

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/route"
)

func TestExclusiveNamesOutlastTheirLease(t *testing.T) {
	lease := Entry{Key: leaseKey(2), Owner: mq.Owner{Broker: 2, Epoch: 1}}
	shared := Entry{Key: Key{Kind: Queue, Name: "shared"}, Owner: lease.Owner}
	lock := Entry{Key: Key{Kind: Queue, Name: "lock"}, Owner: mq.Owner{Broker: 2, Epoch: 1, Serial: 1}}
	end := []Change{{Entry: lease, Removed: true}, {Entry: lock, Removed: true}, {Entry: shared, Removed: true}}
	next := Change{Entry: Entry{Key: lease.Key, Owner: mq.Owner{Broker: 2, Epoch: 3}}}
	for name, c := range map[string]struct {
		evidence presence.State
		then     []Change
		reserved time.Duration
	}{
		"the holder is cut off":      {presence.Absent, nil, cutOffTimeout},
		"the holder is frozen":       {presence.Stalled, nil, presence.HeardTimeout},
		"the holder has stopped":     {presence.Gone, nil, 0},
		"the holder has a new lease": {presence.Heard, []Change{next}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := NewFollower(&route.Router{Config: route.Config{ID: 1, Context: t.Context()}}, Config{
					Apply: func([]Change) {}, Decoded: func(Entry) int { return 0 },
					Presence: func(api.BrokerID) presence.State { return c.evidence }})
				l := &leader{machine: newMachine()} // it has ended the lease
				takes := func(e Entry) bool {
					synctest.Wait()
					return !f.forbids(l, Command{Verb: Create, Entry: Entry{Key: e.Key, ID: mq.QueueID{1}}})
				}
				f.apply(update{version: 1}, []Change{{Entry: lease}, {Entry: lock}, {Entry: shared}}, time.Now())
				if takes(lock) {
					t.Error("the name is free before the leader's copy has the end of the lease")
				}
				f.apply(update{version: 3}, append(end, c.then...), time.Now())
				if !takes(shared) {
					t.Error("a queue that is not exclusive is reserved")
				}
				began := time.Now()
				for !takes(lock) {
					<-time.After(expiryTick)
				}
				if got := time.Since(began); got != c.reserved {
					t.Errorf("the name is reserved for %s, want %s", got, c.reserved)
				}
			})
		})
	}
}

func TestHistoryReservesNothing(t *testing.T) {
	lease := Entry{Key: leaseKey(2), Owner: mq.Owner{Broker: 2, Epoch: 1}}
	f := NewFollower(&route.Router{Config: route.Config{ID: 1, Context: t.Context()}}, Config{
		Apply: func([]Change) {}, Decoded: func(Entry) int { return 0 },
		Presence: func(api.BrokerID) presence.State { return presence.Absent }})
	f.apply(update{version: 2}, []Change{{Entry: lease}, {Entry: lease, Removed: true}}, time.Now())
	if f.Lingers(2) {
		t.Error("a broker that has just started waits for a lease that ended before")
	}
}
