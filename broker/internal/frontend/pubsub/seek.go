package pubsub

import (
	"context"
	"strconv"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
)

// A snapshot is a subscription from which nobody receives. It stands where another one stood when it was made.

// snapshotAge is how long there is a snapshot.
const snapshotAge = 7 * 24 * time.Hour

func (s *subscriber) Seek(ctx context.Context, req *pb.SeekRequest) (*pb.SeekResponse, error) {
	b := grpcdoor.BrokerOf(ctx)
	src, err := findSource(ctx, b, req.GetSubscription())
	if err != nil {
		return nil, err
	}
	var to api.QueuePosition
	switch target := req.GetTarget().(type) {
	case *pb.SeekRequest_Time:
		if err := target.Time.CheckValid(); err != nil {
			return nil, invalid("Invalid time: %v", err)
		}
		to.Kind, to.Timestamp = api.PositionTimestamp, target.Time.AsTime().UnixMilli()
	case *pb.SeekRequest_Snapshot:
		r, d, err := s.findSnapshot(ctx, b, target.Snapshot)
		if err != nil {
			return nil, err
		}
		if d.Topic != src.Queue {
			return nil, invalid("Snapshot %s is not of the subscription's topic.", clip(r.name))
		}
		to.Like = d.Name
	default:
		return nil, invalid("The request has neither a time nor a snapshot to seek to.")
	}
	return &pb.SeekResponse{}, b.SeekQueue(ctx, src.QueueRef, to)
}

// findSnapshot finds a snapshot that has not expired. One that has is removed.
func (s *subscriber) findSnapshot(
	ctx context.Context, b api.Broker, name string,
) (resource, api.SubscriptionDescription, error) {
	r, d, err := find(ctx, b, name, kindSnapshot)
	if err == nil && !expiry(&d).After(s.believed()) {
		if err = remove(ctx, b, &d); err == nil {
			err = notFound(r)
		}
	}
	return r, d, err
}

func expiry(d *api.SubscriptionDescription) time.Time {
	ms, _ := strconv.ParseInt(d.Settings[expiryNote], 10, 64)
	return time.UnixMilli(ms)
}

func toSnapshot(r resource, d *api.SubscriptionDescription) *pb.Snapshot {
	sub := toSubscription(r, d)
	return &pb.Snapshot{Name: sub.Name, Topic: sub.Topic, Labels: sub.Labels, ExpireTime: timestamppb.New(expiry(d))}
}

func (s *subscriber) CreateSnapshot(ctx context.Context, req *pb.CreateSnapshotRequest) (*pb.Snapshot, error) {
	r, err := newOrRandomName(req.GetName(), kindSnapshot, req.GetSubscription(), kindSubscription)
	if err != nil {
		return nil, err
	}
	b := grpcdoor.BrokerOf(ctx)
	_, of, err := find(ctx, b, req.GetSubscription(), kindSubscription)
	if err != nil {
		return nil, err
	}
	if _, err := findSource(ctx, b, req.GetSubscription()); err != nil {
		return nil, err
	}
	set := map[string]string{api.SubscriptionTopic: of.Settings[api.SubscriptionTopic],
		expiryNote: strconv.FormatInt(s.now().Add(snapshotAge).UnixMilli(), 10)}
	for key, value := range req.GetLabels() {
		set[api.TagPrefix+key] = value
	}
	s.removeExpired(ctx, b)
	d := api.SubscriptionDescription{Name: groupOf(r), Topic: of.Topic, Settings: set}
	// The settings go first, so that all positions expire. A snapshot without its position stands at the oldest message.
	err = define(ctx, b, r, api.AlterGroupRequest{Group: d.Name, Set: set})
	if err == nil {
		err = b.SeekQueue(ctx, api.QueueRef{Queue: d.Topic, Subscription: d.Name}, api.QueuePosition{Like: of.Name})
	}
	if err != nil {
		return nil, err
	}
	return toSnapshot(r, &d), nil
}

// removeExpired removes snapshots that nobody has asked for since they expired, as far as the caller may. Else those
// that are made every night would add up to the most groups that can have settings.
func (s *subscriber) removeExpired(ctx context.Context, b api.Broker) {
	for d, err := range listing.Subscriptions(ctx, b, listing.Range{Prefix: snapshotPrefix}) {
		if err == nil && !expiry(&d).After(s.believed()) {
			_ = remove(ctx, b, &d)
		}
	}
}

func (s *subscriber) GetSnapshot(ctx context.Context, req *pb.GetSnapshotRequest) (*pb.Snapshot, error) {
	r, d, err := s.findSnapshot(ctx, grpcdoor.BrokerOf(ctx), req.GetSnapshot())
	if err != nil {
		return nil, err
	}
	return toSnapshot(r, &d), nil
}

func (s *subscriber) ListSnapshots(
	ctx context.Context, req *pb.ListSnapshotsRequest,
) (*pb.ListSnapshotsResponse, error) {
	out := &pb.ListSnapshotsResponse{}
	var err error
	out.NextPageToken, err = list(ctx, kindSnapshot, req, func(r resource, d *api.SubscriptionDescription) {
		if expiry(d).After(s.believed()) {
			out.Snapshots = append(out.Snapshots, toSnapshot(r, d))
		}
	})
	return out, err
}

func (s *subscriber) UpdateSnapshot(ctx context.Context, req *pb.UpdateSnapshotRequest) (*pb.Snapshot, error) {
	b := grpcdoor.BrokerOf(ctx)
	r, d, err := s.findSnapshot(ctx, b, req.GetSnapshot().GetName())
	if err != nil {
		return nil, err
	}
	set := map[string]string{api.SubscriptionTopic: d.Settings[api.SubscriptionTopic], expiryNote: d.Settings[expiryNote]}
	if len(req.GetUpdateMask().GetPaths()) == 0 {
		return nil, invalid("The update_mask in the UpdateSnapshotRequest must name at least one field.")
	}
	labels := toSnapshot(r, &d).GetLabels()
	for _, path := range req.GetUpdateMask().GetPaths() {
		switch path {
		case "labels":
			labels = req.GetSnapshot().GetLabels()
		case "expire_time":
			if err := req.GetSnapshot().GetExpireTime().CheckValid(); err != nil {
				return nil, invalid("Invalid expire_time: %v", err)
			}
			set[expiryNote] = strconv.FormatInt(req.GetSnapshot().GetExpireTime().AsTime().UnixMilli(), 10)
		default:
			return nil, invalid("Invalid update_mask provided in the UpdateSnapshotRequest: '%s' cannot be changed", clip(path))
		}
	}
	for key, value := range labels {
		set[api.TagPrefix+key] = value
	}
	err = b.AlterGroup(ctx, api.AlterGroupRequest{Group: d.Name, If: d.Settings, Set: set, Replace: true})
	d.Settings = set
	return toSnapshot(r, &d), err
}

func (s *subscriber) DeleteSnapshot(ctx context.Context, req *pb.DeleteSnapshotRequest) (*emptypb.Empty, error) {
	b := grpcdoor.BrokerOf(ctx)
	_, d, err := find(ctx, b, req.GetSnapshot(), kindSnapshot)
	if err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, remove(ctx, b, &d)
}
