package client_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/client/internal/fakebroker"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// movesOnWithin is how long a client without settings may wait because of one sick broker.
const movesOnWithin = 6 * time.Second

var sicknesses = map[string]func(*fakebroker.Cluster, int){
	"frozen": (*fakebroker.Cluster).Freeze, "unavailable": (*fakebroker.Cluster).TurnAway,
	"closed": (*fakebroker.Cluster).Kill,
}

// uses each return one operation of a client, which can be repeated.
var uses = map[string]func(*testing.T, *fakebroker.Cluster, *client.Client) func() error{
	"producer": func(t *testing.T, _ *fakebroker.Cluster, c *client.Client) func() error {
		p := newProducer(t, c, client.WithPartitioner(client.Manual()))
		return func() error { return p.Produce(testContext(t), manual(0, "x")) }
	},
	"append": func(t *testing.T, _ *fakebroker.Cluster, c *client.Client) func() error {
		p := newProducer(t, c)
		return func() error {
			_, err := p.Append(testContext(t), "t", 0, []*client.Record{{Value: []byte("x")}})
			return err
		}
	},
	"group": func(t *testing.T, f *fakebroker.Cluster, c *client.Client) func() error {
		g := newMember(t, c, client.WithSessionTimeout(45*time.Second))
		return func() error {
			f.Append("t", 0, recordtest.Batch(1, 0))
			if _, err := g.Poll(testContext(t)); err != nil {
				return err
			}
			return g.Commit(testContext(t))
		}
	},
	"leader": func(t *testing.T, _ *fakebroker.Cluster, c *client.Client) func() error {
		return func() error {
			tp := client.TopicPartition{Topic: "t"}
			return c.Admin().ListOffsets(testContext(t), map[client.TopicPartition]client.Position{tp: client.Latest()})[tp].Err
		}
	},
	"any broker": func(t *testing.T, _ *fakebroker.Cluster, c *client.Client) func() error {
		return func() error {
			_, err := c.Admin().Status(testContext(t))
			return err
		}
	},
	"worker": startWorker,
}

func startWorker(t *testing.T, f *fakebroker.Cluster, c *client.Client) func() error {
	close(f.Jobs.Hold)
	jobs := make(chan error)
	var worker sync.WaitGroup
	t.Cleanup(worker.Wait)
	worker.Go(func() {
		err := c.Queue("t").Work(t.Context(), func(context.Context, *client.Message) error {
			select {
			case jobs <- nil:
			case <-t.Context().Done():
			}
			return nil
		}, client.WithConcurrency(1))
		if err != nil {
			t.Error(err)
		}
	})
	return func() error {
		select {
		case err := <-jobs:
			return err
		case <-time.After(patience):
			return context.DeadlineExceeded
		}
	}
}

func connectWithDefaults(t *testing.T, brokers int) (*fakebroker.Cluster, *client.Client) {
	f := fakebroker.Start(t, brokers)
	f.CreateTopic("t", 1)
	c, err := client.New(f.Addrs(), dialing(f))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return f, c
}

// repeatPromptly repeats an operation so often that a random choice of brokers includes each.
func repeatPromptly(t *testing.T, do func() error) {
	t.Helper()
	began := time.Now()
	for range 30 {
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}
	if took := time.Since(began); took > movesOnWithin {
		t.Errorf("the client waited for %s", took)
	}
}

func TestClientLeavesSickBroker(t *testing.T) {
	for sickness, sicken := range sicknesses {
		strike := func(f *fakebroker.Cluster) {
			sicken(f, 0)
			f.MoveLeader("t", 0, 1)
			f.MoveCoordinator(1)
		}
		for name, use := range uses {
			run(t, sickness+"/"+name+"/in use", func(t *testing.T) {
				f, c := connectWithDefaults(t, 3)
				do := use(t, f, c)
				repeatPromptly(t, do)
				// The broker's last answer must not coincide with a tick of the pool's watcher. The next tick would fall
				// on the instant between a consumer's leaving its stream and its commit, and see an idle connection.
				time.Sleep(time.Millisecond)
				repeatPromptly(t, do)
				strike(f)
				repeatPromptly(t, do)
			})
			run(t, sickness+"/"+name+"/bootstrap", func(t *testing.T) {
				f, c := connectWithDefaults(t, 3)
				strike(f)
				repeatPromptly(t, use(t, f, c))
			})
		}
	}
}

func TestClientReturnsToThawedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connectWithDefaults(t, 1)
		do := startWorker(t, f, c)
		repeatPromptly(t, do)
		f.Freeze(0)
		time.Sleep(2 * movesOnWithin)
		f.Thaw(0)
		repeatPromptly(t, do)
	})
}

// TestSlowBrokerKeepsItsCalls: the broker answers no health check in time, but accepts the second connection.
func TestSlowBrokerKeepsItsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 9 * time.Second
		f, c := connectWithDefaults(t, 1)
		f.Delay(0, delay)
		began := time.Now()
		_, err := c.Admin().Status(testContext(t))
		if took := time.Since(began); err != nil || took != delay {
			t.Errorf("the call took %s: %v", took, err)
		}
		time.Sleep(15 * time.Second) // an idle connection is not checked
		if f.Dials(0) != 2 {
			t.Errorf("%d connections were opened", f.Dials(0))
		}
	})
}
