package conformance

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"os"
	"testing"

	vkit "cloud.google.com/go/pubsub/v2/apiv1"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/api/googleapi"
	"google.golang.org/api/option"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
)

// restMethods calls every unary method with Google's REST client. Each request has its own connection.
func restMethods(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	check := func(ok bool, got any, err error) {
		t.Helper()
		if !ok || err != nil {
			t.Fatalf("got %v, %v", got, err)
		}
	}
	must := func(err error) { t.Helper(); check(true, nil, err) }
	refused := func(code int, err error) {
		t.Helper()
		e, ok := errors.AsType[*googleapi.Error](err)
		check(ok && e.Code == code && e.Message != "", err, nil)
	}
	opts := []option.ClientOption{option.WithEndpoint("http://" + os.Getenv("PUBSUB_EMULATOR_HOST")),
		option.WithoutAuthentication(),
		option.WithHTTPClient(&http.Client{Transport: &http.Transport{DisableKeepAlives: true}})}
	topics, err := vkit.NewTopicAdminRESTClient(ctx, opts...)
	must(err)
	subs, err := vkit.NewSubscriptionAdminRESTClient(ctx, opts...)
	must(err)
	const parent = "projects/" + project
	const topic, sub, snap = parent + "/topics/rest", parent + "/subscriptions/rest+5%", parent + "/snapshots/rest"
	labels, mask := map[string]string{"team": "a"}, &fieldmaskpb.FieldMask{Paths: []string{"labels"}}

	gotTopic, err := topics.CreateTopic(ctx, &pb.Topic{Name: topic})
	check(gotTopic.GetName() == topic, gotTopic, err)
	_, err = topics.CreateTopic(ctx, &pb.Topic{Name: topic})
	refused(http.StatusConflict, err)
	_, err = topics.UpdateTopic(ctx,
		&pb.UpdateTopicRequest{Topic: &pb.Topic{Name: topic, Labels: labels}, UpdateMask: mask})
	must(err)
	gotTopic, err = topics.GetTopic(ctx, &pb.GetTopicRequest{Topic: topic})
	check(gotTopic.GetLabels()["team"] == "a", gotTopic, err)

	_, err = subs.CreateSubscription(ctx, &pb.Subscription{Name: sub, Topic: topic})
	must(err)
	_, err = subs.UpdateSubscription(ctx,
		&pb.UpdateSubscriptionRequest{Subscription: &pb.Subscription{Name: sub, Labels: labels}, UpdateMask: mask})
	must(err)
	gotSub, err := subs.GetSubscription(ctx, &pb.GetSubscriptionRequest{Subscription: sub})
	check(gotSub.GetLabels()["team"] == "a" && gotSub.GetState() == pb.Subscription_ACTIVE, gotSub, err)
	must(subs.ModifyPushConfig(ctx, &pb.ModifyPushConfigRequest{Subscription: sub, PushConfig: &pb.PushConfig{}}))

	_, err = subs.CreateSnapshot(ctx, &pb.CreateSnapshotRequest{Name: snap, Subscription: sub})
	must(err)
	_, err = subs.UpdateSnapshot(ctx,
		&pb.UpdateSnapshotRequest{Snapshot: &pb.Snapshot{Name: snap, Labels: labels}, UpdateMask: mask})
	must(err)
	gotSnap, err := subs.GetSnapshot(ctx, &pb.GetSnapshotRequest{Snapshot: snap})
	check(gotSnap.GetLabels()["team"] == "a", gotSnap, err)

	listed(t, topic, topics.ListTopics(ctx, &pb.ListTopicsRequest{Project: parent, PageSize: 1}).All())
	listed(t, sub, subs.ListSubscriptions(ctx, &pb.ListSubscriptionsRequest{Project: parent}).All())
	listed(t, snap, subs.ListSnapshots(ctx, &pb.ListSnapshotsRequest{Project: parent}).All())
	name, err := topics.ListTopicSubscriptions(ctx, &pb.ListTopicSubscriptionsRequest{Topic: topic}).Next()
	check(name == sub, name, err)
	name, err = topics.ListTopicSnapshots(ctx, &pb.ListTopicSnapshotsRequest{Topic: topic}).Next()
	check(name == snap, name, err)

	const data = "\x00\xff binary"
	_, err = topics.Publish(ctx, &pb.PublishRequest{Topic: topic, Messages: []*pb.PubsubMessage{{Data: []byte(data)}}})
	must(err)
	pull := func() []string {
		t.Helper()
		resp, err := subs.Pull(ctx, &pb.PullRequest{Subscription: sub, MaxMessages: 5})
		got := resp.GetReceivedMessages()
		check(len(got) == 1 && string(got[0].GetMessage().GetData()) == data, got, err)
		return []string{got[0].GetAckId()}
	}
	must(subs.ModifyAckDeadline(ctx, &pb.ModifyAckDeadlineRequest{Subscription: sub, AckIds: pull()}))
	must(subs.Acknowledge(ctx, &pb.AcknowledgeRequest{Subscription: sub, AckIds: pull()}))
	_, err = subs.Seek(ctx, &pb.SeekRequest{Subscription: sub, Target: &pb.SeekRequest_Snapshot{Snapshot: snap}})
	must(err)
	ids := pull()

	must(subs.DeleteSnapshot(ctx, &pb.DeleteSnapshotRequest{Snapshot: snap}))
	_, err = topics.DetachSubscription(ctx, &pb.DetachSubscriptionRequest{Subscription: sub})
	must(err)
	gotSub, err = subs.GetSubscription(ctx, &pb.GetSubscriptionRequest{Subscription: sub})
	check(gotSub.GetDetached(), gotSub, err)
	refused(http.StatusBadRequest, subs.Acknowledge(ctx, &pb.AcknowledgeRequest{Subscription: sub, AckIds: ids}))
	must(subs.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: sub}))
	must(topics.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: topic}))
	_, err = topics.GetTopic(ctx, &pb.GetTopicRequest{Topic: topic})
	refused(http.StatusNotFound, err)
}

func listed[T interface{ GetName() string }](t *testing.T, name string, all iter.Seq2[T, error]) {
	t.Helper()
	for one, err := range all {
		if err != nil {
			t.Fatal(err)
		}
		if one.GetName() == name {
			return
		}
	}
	t.Errorf("%s is not listed", name)
}
