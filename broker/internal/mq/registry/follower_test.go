package registry_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
)

// The follower has the ID of no broker, so the leader finds it unreachable and only its polls keep its lease.
func TestSlowChangesDoNotEndTheLease(t *testing.T) {
	var topology mq.Topology
	var directory mq.Directory
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.Topology = func(t mq.Topology, d mq.Directory) { topology, directory = t, d }
	}})
	declare := func(name string) {
		x := mq.Exchange{Name: mq.Name{VHost: mq.DefaultVHost, Name: name}, Type: "direct"}
		if _, err := topology.DeclareExchange(t.Context(), mq.DeclareExchange{Exchange: x}); err != nil {
			t.Fatal(err)
		}
	}
	declare("creates-the-registry")
	cfg := inspect.Of(c.Broker(1)).Route.Config
	cfg.ID, cfg.Replicas = 99, func() *replicas.Manager { return new(replicas.Manager) }
	router := route.New(cfg)
	defer router.Close()

	var slow atomic.Bool
	release := make(chan struct{})
	heard := func(api.BrokerID) presence.State { return presence.Heard }
	f := registry.NewFollower(router, registry.Config{
		Apply: func([]registry.Change) {
			if slow.Load() {
				<-release
			}
		},
		Lost: func() {}, Decoded: func(registry.Entry) int { return 0 },
		Presence: heard, Reach: heard,
	})
	f.StartFollowing()
	defer f.Close()
	defer close(release)
	if err := f.Join(t.Context()); err != nil {
		t.Fatal(err)
	}
	owner, began := mq.Owner{Broker: cfg.ID, Epoch: f.Epoch()}, time.Now()
	slow.Store(true)
	declare("slow")
	c.Eventually("a lease without renewals would have expired", func() error {
		if !directory.Alive(owner) {
			t.Fatal("the lease has expired")
		}
		if time.Since(began) < 2*registry.GoneTimeout {
			return errors.New("not yet")
		}
		return nil
	})
	if f.IsCurrent() {
		t.Error("a copy that lacks a change counts as current")
	}
}
