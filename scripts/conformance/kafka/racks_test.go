package conformance

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// A consumer with client.rack reads from the broker in its rack (KIP-392). It returns to the leader when a replica
// there is removed, and when the broker dies.
func TestFetchFromFollowers(t *testing.T) {
	t.Setenv("CLIENT_RACK", "zone-1")
	for _, i := range []installed{java(), confluent()} {
		t.Run(i.name, func(t *testing.T) {
			if why := i.reason(); why != "" {
				note("not run: %s with client.rack: %s", i.name, why)
				t.Skip(why)
			}
			fetchFromFollowers(t, i)
		})
	}
}

func fetchFromFollowers(t *testing.T, consumer installed) {
	const topic, step = "zoned", 600
	c := startConfig(t, nil, procs.Config{Metrics: true,
		Wrap: func(i int, argv []string) []string { return append(argv, "--rack", fmt.Sprint("zone-", i+1)) }})
	c.createTopic(t, topic, 3)
	show, sent := &readings{}, 0
	m := consumer.join(t, c, topic, topic, show)
	awaitMembers(t, c, topic, 3)
	pass := func(when string) {
		began := time.Now()
		send(t, c, franz{}, topic, "none", sent, sent+step)
		sent += step
		eventually(t, "all is read "+when, func() error { return show.complete(0, sent) })
		t.Logf("produced and read %s in %s", when, time.Since(began))
	}
	metric := func(name string) float64 {
		v, err := c.procs.Sum(testContext(t), name)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	const otherZone = `flotilla_zone_fetched_bytes_total{zone="other"}`

	pass("from followers")
	same, other := metric(`flotilla_zone_fetched_bytes_total{zone="same"}`), metric(otherZone)
	if followers := metric("flotilla_follower_fetched_bytes_total"); followers == 0 || same <= 99*other {
		t.Fatalf("%v bytes within the zone, %v across zones, %v from followers", same, other, followers)
	}
	note("%s with client.rack: %.1f %% of the bytes stayed in the zone", consumer.name, 100*same/(same+other))

	removeFollower(t, c, topic)
	pass("after the removal of a follower")
	if metric(otherZone) == other {
		t.Error("no bytes were counted across zones")
	}
	if err := show.exactly(0, sent); err != nil {
		t.Error(err)
	}
	c.kill(1)
	pass("after the death of the zone's broker")
	if err := m.stop(); err != nil {
		t.Error(err)
	}
}

// removeFollower takes one follower off broker 1. Its partition keeps its leader.
func removeFollower(t *testing.T, c *cluster, topic string) {
	var p int32
	for c.leader(t, topic, p) == 1 {
		p++
	}
	replicas := []int32{2, 3}
	if c.leader(t, topic, p) == 3 {
		slices.Reverse(replicas)
	}
	moved, err := c.adm.AlterPartitionAssignments(testContext(t), kadm.AlterPartitionAssignmentsReq{topic: {p: replicas}})
	if err := errors.Join(err, moved.Error()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the follower is removed", func() error {
		moving, err := c.adm.ListPartitionReassignments(testContext(t), kadm.TopicsSet{topic: {p: {}}})
		if len(moving[topic]) > 0 {
			return fmt.Errorf("%+v", moving)
		}
		return err
	})
}
