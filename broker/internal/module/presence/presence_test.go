package presence

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

func TestProbe(t *testing.T) {
	for name, test := range map[string]struct {
		dial func(context.Context) (net.Conn, error)
		// want is the state of a silent broker, and reach the result of Reach for one that is heard.
		want, reach State
	}{
		"stopped process": {want: Stalled, reach: Heard, dial: func(context.Context) (net.Conn, error) {
			conn, _ := net.Pipe()
			return conn, nil
		}},
		"exited process": {want: Absent, reach: Absent, dial: func(context.Context) (net.Conn, error) {
			return nil, syscall.ECONNREFUSED
		}},
		"lost machine": {want: Absent, reach: Absent, dial: func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}},
		"proxy without a broker": {want: Absent, reach: Absent, dial: func(context.Context) (net.Conn, error) {
			conn, proxy := net.Pipe()
			return conn, proxy.Close()
		}},
		"slow prober": {want: Absent, reach: Heard, dial: func(ctx context.Context) (net.Conn, error) {
			<-time.After(dialTimeout + 2*lateBy)
			return nil, ctx.Err()
		}},
		"pause of the prober": {want: Stalled, reach: Heard, dial: func(ctx context.Context) (net.Conn, error) {
			<-time.After(3 * dialTimeout)
			return nil, ctx.Err()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				heard := false
				d := New(Config{Self: 3, Hears: func(api.BrokerID) bool { return heard },
					Dial: func(ctx context.Context, _ api.BrokerID) (net.Conn, error) { return test.dial(ctx) }})
				defer d.Close()
				d.Of(1)
				<-time.After(time.Minute)
				if got := d.Of(1); got != test.want {
					t.Errorf("the state is %d, want %d", got, test.want)
				}
				heard = true
				if got := d.Of(1); got != Heard {
					t.Errorf("the state of a broker that is heard is %d", got)
				}
				if got := d.Reach(2); got != Heard {
					t.Errorf("before the first probe, Reach returns %d", got)
				}
				d.Reach(3)
				<-time.After(time.Minute)
				if got := d.Reach(2); got != test.reach {
					t.Errorf("Reach returns %d for a broker that is heard, want %d", got, test.reach)
				}
				if got := d.Reach(3); got != Heard {
					t.Errorf("Reach returns %d for this broker", got)
				}
			})
		})
	}
}

func TestPartition(t *testing.T) {
	states := []State{Heard, Absent, Stalled, Absent, Heard}
	of := Func(func(id api.BrokerID) State { return states[id] })
	p := metadata.Partition{Leader: api.NoBroker}
	for i, want := range []State{Heard, Absent, Stalled, Absent, Stalled} {
		p.Replicas = append(p.Replicas, metadata.Replica{Broker: api.BrokerID(i)})
		if got := of.OfPartition(&p); got != want {
			t.Errorf("the quorum of %v is %d, want %d", states[:i+1], got, want)
		}
	}
	p.Leader = 1
	if got := of.OfPartition(&p); got != Stalled {
		t.Errorf("the state with an absent leader is %d", got)
	}
}

func TestLimitsFollowTheEvidence(t *testing.T) {
	const absentTimeout = 4 * time.Second
	for name, test := range map[string]struct {
		cycle          []State // of seconds
		lease, holding time.Duration
	}{
		"absent":           {[]State{Absent}, absentTimeout, absentTimeout},
		"stalled":          {[]State{Stalled}, StalledTimeout, HeardTimeout},
		"failed probes":    {[]State{Stalled, Absent}, StalledTimeout, HeardTimeout},
		"heard":            {[]State{Heard}, HeardTimeout, HolderTimeout},
		"heard now & then": {[]State{Absent, Stalled, Stalled, Stalled, Stalled, Heard}, HeardTimeout, HolderTimeout},
	} {
		until := func(ends func(Silence, time.Duration) bool) time.Duration {
			var s Silence
			for i := 0; !ends(s, absentTimeout); i++ {
				s.Add(time.Second, test.cycle[i%len(test.cycle)])
			}
			return s.Total()
		}
		if got := until(Silence.EndsLease); got != test.lease {
			t.Errorf("%s: the leader ends the lease after %s, want %s", name, got, test.lease)
		}
		if got := until(Silence.EndsHolding); got != test.holding {
			t.Errorf("%s: the holder gives up after %s, want %s", name, got, test.holding)
		}
		if got := until(Silence.Releases); got != test.holding+releaseMargin {
			t.Errorf("%s: the names are free after %s, and the holder gives up after %s", name, got, test.holding)
		}
	}
}

func TestNamesOfAStoppedBrokerAreFreeAtOnce(t *testing.T) {
	var s Silence
	s.Add(time.Second, Gone)
	if !s.Releases(time.Minute) {
		t.Error("the names wait for a broker that has no clients")
	}
}
