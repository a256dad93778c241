package e2e

import (
	"bytes"
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// lines is a log that several brokers write to.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// What operators and clients do every day makes no warnings: an operator who looks for them finds what needs one.
func TestAnOrdinaryDayWarnsOfNothing(t *testing.T) {
	t.Parallel()
	var log lines
	logger := hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: &log})
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Logger = logger.Named(fmt.Sprint("broker-", cfg.ID))
		cfg.Timing.FastGossip = false // it takes brokers for failed when the machine is busy
	}})
	quiet := func(after string) {
		t.Helper()
		if s := log.String(); s != "" {
			t.Fatalf("after %s:\n%s", after, s)
		}
	}
	c.CreateTopic("kept", 3, 3)
	c.Produce("kept", 0, "v")
	ctx, cancel := c.Context()
	defer cancel()
	const topics = 100
	for i := range topics {
		c.CreateTopic(fmt.Sprint("t", i), 1, 3)
	}
	quiet("creating topics")
	for i := range topics {
		if _, err := pb.NewAdminClient(c.Any()).DeleteTopic(ctx,
			&pb.DeleteTopicRequest{Topic: fmt.Sprint("t", i)}); err != nil {
			t.Fatal(err)
		}
	}
	c.Eventually("the files are gone", func() error {
		for _, id := range c.Running() {
			if n := len(c.ReplicaDirs(id)); n > 3 {
				return fmt.Errorf("broker %d has %d replicas", id, n)
			}
		}
		return nil
	})
	quiet("deleting topics")
	for id := range api.BrokerID(3) {
		c.Stop(id + 1)
		c.Produce("kept", 0, "v")
		c.Restart(id + 1) // at the address that it had
		quiet(fmt.Sprint("restarting broker ", id+1))
	}
	c.Add(4)
	quiet("adding a broker")
	retire(c, 3, c.Stop)
	quiet("decommissioning a broker")
	if err := os.RemoveAll(c.Node(3).Dir); err != nil {
		t.Fatal(err)
	}
	c.Restart(3)
	quiet("starting a new machine with the number and address of another one")
	gone := c.Broker(2)
	retire(c, 2, c.Stop)
	c.Add(5, func(cfg *broker.Config) {
		cfg.GRPCAddr, cfg.PeerAddr, cfg.GossipAddr, cfg.KafkaAddr = gone.GRPCAddr(), gone.PeerAddr(), gone.GossipAddr(),
			gone.KafkaAddr()
	})
	c.Eventually("the new broker has a share", func() error {
		states, err := brokerStates(c)
		if err == nil && states[5].GetReplicas() == 0 {
			err = fmt.Errorf("it is %v", states[5])
		}
		return err
	})
	quiet("starting a broker with another number at the address of one that went")
	ids := c.Running()
	for range 2 {
		c.StopAll()
		for _, id := range ids {
			c.Launch(id)
		}
		for _, id := range ids {
			c.AwaitReady(id)
		}
		c.Produce("kept", 0, "v")
	}
	c.StopAll()
	quiet("stopping and starting all at once")
}
