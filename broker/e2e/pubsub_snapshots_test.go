package e2e

import (
	"slices"
	"testing"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// TestPubSubSnapshotsEnd: a snapshot that has expired is gone when the next one is made, also if nobody asked for it.
func TestPubSubSnapshotsEnd(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 1, 1)
	a.create(ctx, &pb.Subscription{})
	for _, night := range []string{"monday", "tuesday"} {
		name := "projects/p/snapshots/" + night
		if _, err := a.CreateSnapshot(ctx, &pb.CreateSnapshotRequest{Name: name, Subscription: billingSub}); err != nil {
			t.Fatal(err)
		}
		if groups, err := c.Broker(1).GroupsWithSettings(ctx); err != nil ||
			!slices.Equal(groups, []string{"billing", "snapshots/" + night}) {
			t.Errorf("%s: there are %q, %v", night, groups, err)
		}
		if _, err := a.UpdateSnapshot(ctx, &pb.UpdateSnapshotRequest{
			Snapshot:   &pb.Snapshot{Name: name, ExpireTime: timestamppb.New(time.Unix(1, 0))},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"expire_time"}},
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// TestPubSubSnapshotsAndClockJumps: a broker whose clock is a year ahead removes no snapshot for that.
func TestPubSubSnapshotsAndClockJumps(t *testing.T) {
	t.Parallel()
	clock := &jumpy{}
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withPubSub(cfg)
		cfg.Seams.Now = clock.Now
	}})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 1, 1)
	a.create(ctx, &pb.Subscription{})
	const first = "projects/p/snapshots/first"
	for _, name := range []string{first, "projects/p/snapshots/second"} {
		if _, err := a.CreateSnapshot(ctx, &pb.CreateSnapshotRequest{Name: name, Subscription: billingSub}); err != nil {
			t.Fatal(err)
		}
		clock.set(years)
	}
	for _, ahead := range []time.Duration{years, 0} {
		clock.set(ahead)
		if _, err := a.GetSnapshot(ctx, &pb.GetSnapshotRequest{Snapshot: first}); err != nil {
			t.Errorf("with the clock %v ahead: %v", ahead, err)
		}
	}
}

// TestPubSubSnapshotsAndAWrongClockAtTheStart: a broker whose clock is a year ahead is asked for a snapshot before it
// has compared that clock.
func TestPubSubSnapshotsAndAWrongClockAtTheStart(t *testing.T) {
	t.Parallel()
	w := newWrongStart(t, withPubSub)
	ctx, cancel := w.Context()
	defer cancel()
	w.CreateTopic("orders", 1, 3)
	a := newPubSubClient(t, w.Cluster, 2)
	a.create(ctx, &pb.Subscription{})
	const name = "projects/p/snapshots/first"
	if _, err := a.CreateSnapshot(ctx, &pb.CreateSnapshotRequest{Name: name, Subscription: billingSub}); err != nil {
		t.Fatal(err)
	}
	w.restart(ctx)
	a = newPubSubClient(t, w.Cluster, 1)
	if _, err := a.GetSnapshot(ctx, &pb.GetSnapshotRequest{Snapshot: name}); status.Code(err) != codes.Unavailable {
		t.Errorf("before the clocks are compared: %v", err)
	}
	w.answer()
	w.AwaitReady(1)
	if _, err := a.GetSnapshot(ctx, &pb.GetSnapshotRequest{Snapshot: name}); err != nil {
		t.Error(err)
	}
}

// TestPubSubSnapshotsGoByTheBrokersTime: the machine's clock is a year behind the time that the broker goes by.
func TestPubSubSnapshotsGoByTheBrokersTime(t *testing.T) {
	t.Parallel()
	clock := &jumpy{}
	clock.set(years)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withPubSub(cfg)
		cfg.Seams.Now = clock.Now
	}})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 1, 1)
	a.create(ctx, &pb.Subscription{})
	const name = "projects/p/snapshots/first"
	if _, err := a.CreateSnapshot(ctx, &pb.CreateSnapshotRequest{Name: name, Subscription: billingSub}); err != nil {
		t.Fatal(err)
	}
	if _, err := a.GetSnapshot(ctx, &pb.GetSnapshotRequest{Snapshot: name}); err != nil {
		t.Error(err)
	}
}
