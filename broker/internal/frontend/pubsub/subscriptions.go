package pubsub

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	"github.com/flotilla-log/flotilla/proto/record/filter"
)

// subscriber serves what concerns subscriptions. A subscription is a group with api.SubscriptionTopic. What it is set
// to are the group's settings.
type subscriber struct {
	pb.UnimplementedSubscriberServer
	running  context.Context // ends when the server stops
	held     *held
	unsent   *grpcdoor.Unsent
	recovery grpcdoor.Recovery
	begun    func(func())     // runs a function that Stop waits for
	now      func() time.Time // see Options.Now
	believed func() time.Time // see Options.Believed
}

// The settings of groups that subscriptions have. Those that begin with api.PubSubPrefix mean something only here.
const (
	lockSetting       = "queue.lock.ms"
	orderSetting      = "queue.order"
	filterSetting     = "queue.filter"
	deadSetting       = "queue.dead.letter.topic"
	deliveriesSetting = "queue.max.deliveries"
	backoffSetting    = "queue.backoff.ms"
	backoffMaxSetting = "queue.backoff.max.ms"
	expirySetting     = "queue.expire.ms"

	exactlyOnceNote = api.PubSubPrefix + "exactly.once"
	detachedNote    = api.SubscriptionDetached
	retainNote      = api.PubSubPrefix + "retain.acked"
	expiryNote      = api.SubscriptionSaved // of a snapshot

	orderByKey, yes = "key", "true"
)

// snapshotPrefix begins the names of groups that are snapshots: no subscription has a slash in its name.
const snapshotPrefix = kindSnapshot + "/"

// kindOf tells what a group is to the clients, and its name there.
func kindOf(group string) (kind, name string) {
	if name, ok := strings.CutPrefix(group, snapshotPrefix); ok {
		return kindSnapshot, name
	}
	return kindSubscription, group
}

// Google's bounds and defaults.
const (
	deadlineMin, deadlineMax, deadlineDefault = 10, 600, 10 // seconds
	attemptsMin, attemptsMax                  = 5, 100
	backoffMin, backoffMax                    = 10 * time.Second, 600 * time.Second
	retentionDefault                          = 7 * 24 * time.Hour
	filterMax                                 = 256 // bytes
)

func (s *subscriber) CreateSubscription(ctx context.Context, req *pb.Subscription) (*pb.Subscription, error) {
	r, err := newOrRandomName(req.GetName(), kindSubscription, req.GetTopic(), kindTopic)
	if err != nil {
		return nil, err
	}
	req.Name = r.String()
	topic, err := parseName(req.GetTopic(), kindTopic)
	if err != nil {
		return nil, err
	}
	b := grpcdoor.BrokerOf(ctx)
	t, err := findTopic(ctx, b, topic)
	if err != nil {
		return nil, err
	}
	set, err := toSettings(req)
	if err != nil {
		return nil, err
	}
	if err := checkDeadLetterTopic(ctx, b, r, nil, set); err != nil {
		return nil, err
	}
	if err := s.renew(ctx, b, t.Name, nil, set); err != nil {
		return nil, err
	}
	set[api.SubscriptionTopic] = api.TopicAndID(t.Name, t.ID)
	d := api.SubscriptionDescription{Name: r.name, Topic: t.Name, Settings: set}
	if err := create(ctx, b, r, &d); err != nil {
		return nil, err
	}
	if made, err := b.DescribeSubscription(ctx, d.Name); err == nil {
		d.Kept = made.Kept
	}
	return toSubscription(r, &d), nil
}

// create makes a subscription that begins at the end of its topic. The position goes first and the settings last, or
// the subscription would begin with the oldest message if the call were cut off in between. Now such a call leaves only
// a position, and the next call with this name takes it over. The seek moves no position that there is, so it skips no
// messages of a subscription that another call has made meanwhile.
func create(ctx context.Context, b api.Broker, r resource, d *api.SubscriptionDescription) error {
	if err := define(ctx, b, r, api.AlterGroupRequest{Group: d.Name, Set: d.Settings, ValidateOnly: true}); err != nil {
		return err
	}
	end := api.QueuePosition{Kind: api.PositionLatest, Begin: true}
	if err := b.SeekQueue(ctx, api.QueueRef{Queue: d.Topic, Subscription: d.Name}, end); err != nil {
		return err
	}
	return define(ctx, b, r, api.AlterGroupRequest{Group: d.Name, Set: d.Settings})
}

// define gives a new subscription or snapshot its settings. Of several calls with the same name, one succeeds.
func define(ctx context.Context, b api.Broker, r resource, req api.AlterGroupRequest) error {
	req.New = true
	err := b.AlterGroup(ctx, req)
	if api.CodeOf(err) == api.CodeDuplicateResource {
		return alreadyExists(r)
	}
	return err
}

// toSettings checks a subscription, and makes the settings of its group.
func toSettings(sub *pb.Subscription) (map[string]string, error) {
	switch {
	case sub.GetBigqueryConfig() != nil, sub.GetCloudStorageConfig() != nil, sub.GetBigtableConfig() != nil:
		return nil, notServed("subscriptions that write to other services")
	case len(sub.GetMessageTransforms()) > 0:
		return nil, notServed("message_transforms")
	}
	seconds := sub.GetAckDeadlineSeconds()
	if seconds == 0 {
		seconds = deadlineDefault
	}
	if seconds < deadlineMin || seconds > deadlineMax {
		return nil, invalid("Invalid ack deadline given: %d seconds; it must be from %d to %d.", seconds, deadlineMin,
			deadlineMax)
	}
	set := map[string]string{lockSetting: milliseconds(time.Duration(seconds) * time.Second)}
	for key, value := range sub.GetLabels() {
		set[api.TagPrefix+key] = value
	}
	for note, on := range map[string]bool{
		exactlyOnceNote: sub.GetEnableExactlyOnceDelivery(), retainNote: sub.GetRetainAckedMessages(),
		detachedNote: sub.GetDetached(),
	} {
		if on {
			set[note] = yes
		}
	}
	if sub.GetEnableMessageOrdering() {
		set[orderSetting] = orderByKey
	}
	if sub.GetFilter() != "" {
		if _, err := filter.Parse(sub.GetFilter()); err != nil || len(sub.GetFilter()) > filterMax {
			return nil, invalid("Invalid filter of %d bytes, where %d are allowed: %v", len(sub.GetFilter()), filterMax, err)
		}
		set[filterSetting] = sub.GetFilter()
	}
	if err := lifetimeSettings(sub, set); err != nil {
		return nil, err
	}
	if err := retrySettings(sub.GetRetryPolicy(), set); err != nil {
		return nil, err
	}
	if err := pushSettings(sub.GetName(), sub.GetPushConfig(), set); err != nil {
		return nil, err
	}
	return set, deadLetterSettings(sub.GetDeadLetterPolicy(), set)
}

func retrySettings(p *pb.RetryPolicy, set map[string]string) error {
	if p == nil {
		return nil
	}
	least, most := backoffMin, backoffMax
	if d := p.GetMinimumBackoff(); d != nil {
		least = d.AsDuration()
	}
	if d := p.GetMaximumBackoff(); d != nil {
		most = d.AsDuration()
	}
	if least < 0 || most < least || most > backoffMax {
		return invalid("Invalid retry policy: minimum_backoff and maximum_backoff must be from 0 to %s, in this order.",
			backoffMax)
	}
	set[backoffSetting], set[backoffMaxSetting] = milliseconds(least), milliseconds(most)
	return nil
}

func deadLetterSettings(p *pb.DeadLetterPolicy, set map[string]string) error {
	if p.GetDeadLetterTopic() == "" {
		return nil
	}
	dead, err := parseName(p.GetDeadLetterTopic(), kindTopic)
	if err != nil {
		return err
	}
	attempts := p.GetMaxDeliveryAttempts()
	if attempts == 0 {
		attempts = attemptsMin
	}
	if attempts < attemptsMin || attempts > attemptsMax {
		return invalid("Invalid max_delivery_attempts: %d; it must be from %d to %d.", attempts, attemptsMin, attemptsMax)
	}
	set[deadSetting], set[deliveriesSetting] = dead.name, strconv.Itoa(int(attempts))
	return nil
}

// toSubscription is the inverse of toSettings.
func toSubscription(r resource, s *api.SubscriptionDescription) *pb.Subscription {
	set := s.Settings
	out := &pb.Subscription{
		Name: r.String(), Topic: deletedTopic, State: pb.Subscription_ACTIVE, Filter: set[filterSetting],
		AckDeadlineSeconds:    int32(duration(set[lockSetting], deadlineDefault*time.Second) / time.Second),
		EnableMessageOrdering: set[orderSetting] == orderByKey, EnableExactlyOnceDelivery: set[exactlyOnceNote] == yes,
		RetainAckedMessages: set[retainNote] == yes, Detached: set[detachedNote] != "",
		MessageRetentionDuration: durationpb.New(duration(set[expirySetting], retentionDefault)),
		PushConfig:               toPushConfig(set), ExpirationPolicy: toExpirationPolicy(set),
	}
	if s.Kept > 0 && s.Kept < out.MessageRetentionDuration.AsDuration() { // retention.ms was set in another way
		out.MessageRetentionDuration = durationpb.New(s.Kept)
	}
	if s.PushPaused != "" {
		out.State = pb.Subscription_RESOURCE_ERROR
	}
	if s.Topic != "" && !api.IsRetainedTopic(s.Topic) {
		out.Topic = r.other(kindTopic, s.Topic)
	}
	if topic := set[deadSetting]; topic != "" {
		attempts, _ := strconv.Atoi(set[deliveriesSetting])
		out.DeadLetterPolicy = &pb.DeadLetterPolicy{DeadLetterTopic: r.other(kindTopic, topic),
			MaxDeliveryAttempts: int32(min(attempts, attemptsMax))}
	}
	if least := set[backoffSetting]; least != "" {
		out.RetryPolicy = &pb.RetryPolicy{MinimumBackoff: durationpb.New(duration(least, 0)),
			MaximumBackoff: durationpb.New(duration(set[backoffMaxSetting], backoffMax))}
	}
	for key, value := range set {
		if label, ok := strings.CutPrefix(key, api.TagPrefix); ok {
			setIn(&out.Labels, label, value)
		}
	}
	return out
}

// duration reads a setting in milliseconds.
func duration(ms string, standard time.Duration) time.Duration {
	n, err := strconv.ParseInt(ms, 10, 64)
	if err != nil {
		return standard
	}
	return time.Duration(min(n, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// find finds a subscription or a snapshot that there is.
func find(ctx context.Context, b api.Broker, name, kind string) (resource, api.SubscriptionDescription, error) {
	r, err := parseName(name, kind)
	if err != nil {
		return r, api.SubscriptionDescription{}, err
	}
	s, err := b.DescribeSubscription(ctx, groupOf(r))
	if api.CodeOf(err) == api.CodeUnknownGroup && err != nil || s.Settings[api.SubscriptionQueue] != "" {
		return r, api.SubscriptionDescription{}, notFound(r)
	}
	return r, s, err
}

func (s *subscriber) GetSubscription(ctx context.Context, req *pb.GetSubscriptionRequest) (*pb.Subscription, error) {
	r, d, err := find(ctx, grpcdoor.BrokerOf(ctx), req.GetSubscription(), kindSubscription)
	if err != nil {
		return nil, err
	}
	return toSubscription(r, &d), nil
}

func (s *subscriber) UpdateSubscription(
	ctx context.Context, req *pb.UpdateSubscriptionRequest,
) (*pb.Subscription, error) {
	ownPush := slices.Contains(req.GetUpdateMask().GetPaths(), "push_config")
	return s.alter(ctx, req.GetSubscription().GetName(), ownPush, func(sub *pb.Subscription) error {
		return update(sub, req.GetSubscription(), req.GetUpdateMask().GetPaths())
	})
}

// clientSettings are those that a subscription's fields stand for, besides notes and tags.
var clientSettings = []string{lockSetting, orderSetting, filterSetting, deadSetting, deliveriesSetting, backoffSetting,
	backoffMaxSetting, expirySetting}

// alter gives a subscription other settings. Those stay that Google's clients know nothing of. ownPush is true if the
// client sets the push configuration, which makes it the owner.
func (s *subscriber) alter(
	ctx context.Context, name string, ownPush bool, change func(*pb.Subscription) error,
) (*pb.Subscription, error) {
	b := grpcdoor.BrokerOf(ctx)
	r, d, err := find(ctx, b, name, kindSubscription)
	if err != nil {
		return nil, err
	}
	asked := d
	asked.Kept = 0 // a shorter retention.ms of the moment must not become the setting of the subscription
	next := toSubscription(r, &asked)
	if d.Settings[expirySetting] == "" {
		next.MessageRetentionDuration = nil
	}
	if err := change(next); err != nil {
		return nil, err
	}
	set, err := toSettings(next)
	if err != nil {
		return nil, err
	}
	if err := checkDeadLetterTopic(ctx, b, r, d.Settings, set); err != nil {
		return nil, err
	}
	for key, value := range d.Settings {
		if !strings.HasPrefix(key, api.TagPrefix) && !strings.HasPrefix(key, api.PubSubPrefix) &&
			!slices.Contains(clientSettings, key) {
			set[key] = value
		}
	}
	if err := s.renew(ctx, b, d.Topic, d.Settings, set); err != nil {
		return nil, err
	}
	err = b.AlterGroup(ctx, api.AlterGroupRequest{Group: r.name, If: d.Settings, Set: set, Replace: true,
		OwnPush: ownPush})
	if err != nil {
		return nil, err
	}
	d.Settings = set
	if now, err := b.DescribeSubscription(ctx, d.Name); err == nil {
		d.PushPaused, d.Kept = now.PushPaused, now.Kept
	}
	return toSubscription(r, &d), nil
}

// update copies the fields that a mask names.
func update(to, from *pb.Subscription, paths []string) error {
	if len(paths) == 0 {
		return invalid("The update_mask in the UpdateSubscriptionRequest must be set, and must contain a non-empty paths " +
			"list.")
	}
	for _, path := range paths {
		switch path {
		case "ack_deadline_seconds":
			to.AckDeadlineSeconds = from.GetAckDeadlineSeconds()
		case "retain_acked_messages":
			to.RetainAckedMessages = from.GetRetainAckedMessages()
		case "message_retention_duration":
			to.MessageRetentionDuration = from.GetMessageRetentionDuration()
		case "labels":
			to.Labels = from.GetLabels()
		case "dead_letter_policy":
			to.DeadLetterPolicy = from.GetDeadLetterPolicy()
		case "retry_policy":
			to.RetryPolicy = from.GetRetryPolicy()
		case "enable_exactly_once_delivery":
			to.EnableExactlyOnceDelivery = from.GetEnableExactlyOnceDelivery()
		case "push_config":
			to.PushConfig = from.GetPushConfig()
		case "expiration_policy", "expiration_policy.ttl":
			to.ExpirationPolicy = from.GetExpirationPolicy()
		default:
			return invalid("Invalid update_mask provided in the UpdateSubscriptionRequest: '%s' is not a known or not a "+
				"mutable Subscription field.", clip(path))
		}
	}
	return nil
}

func (s *subscriber) ModifyPushConfig(ctx context.Context, req *pb.ModifyPushConfigRequest) (*emptypb.Empty, error) {
	_, err := s.alter(ctx, req.GetSubscription(), true, func(sub *pb.Subscription) error {
		sub.PushConfig = req.GetPushConfig()
		return nil
	})
	return &emptypb.Empty{}, err
}

func (s *subscriber) ListSubscriptions(
	ctx context.Context, req *pb.ListSubscriptionsRequest,
) (*pb.ListSubscriptionsResponse, error) {
	out := &pb.ListSubscriptionsResponse{}
	var err error
	out.NextPageToken, err = list(ctx, kindSubscription, req, func(r resource, d *api.SubscriptionDescription) {
		out.Subscriptions = append(out.Subscriptions, toSubscription(r, d))
	})
	return out, err
}

// list calls add for a page of subscriptions or snapshots.
func list(ctx context.Context, kind string, req interface {
	GetProject() string
	GetPageSize() int32
	GetPageToken() string
}, add func(resource, *api.SubscriptionDescription)) (next string, err error) {
	project, err := parseProject(req.GetProject())
	if err != nil {
		return "", err
	}
	found, next, err := pageOfKind(ctx, kind, "", req.GetPageSize(), req.GetPageToken(),
		func(*api.SubscriptionDescription) bool { return true })
	for i := range found {
		_, name := kindOf(found[i].Name)
		add(resource{project.project, kind, name}, &found[i])
	}
	return next, err
}

func (s *subscriber) DeleteSubscription(
	ctx context.Context, req *pb.DeleteSubscriptionRequest,
) (*emptypb.Empty, error) {
	b := grpcdoor.BrokerOf(ctx)
	_, d, err := find(ctx, b, req.GetSubscription(), kindSubscription)
	if err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, remove(ctx, b, &d)
}

// remove removes a subscription or a snapshot in three steps. It is marked first, or somebody who receives would begin
// it anew. Then the partitions drop it. Its settings go last, so that it can be found and removed after a failure.
func remove(ctx context.Context, b api.Broker, d *api.SubscriptionDescription) error {
	settings := maps.Clone(d.Settings)
	if d.Topic != "" {
		// Below feature.AsChecked the mark may come after another deletion. With its topic it can be found and removed.
		mark := map[string]string{
			api.SubscriptionTopic: d.Settings[api.SubscriptionTopic], detachedNote: api.SubscriptionDeleting,
		}
		if d.Settings[expiryNote] != "" {
			mark[expiryNote] = "0" // nobody seeks to what is left of a snapshot
		}
		if err := b.AlterGroup(ctx, api.AlterGroupRequest{Group: d.Name, If: d.Settings, Set: mark}); err != nil {
			return err
		}
		maps.Copy(settings, mark)
		if err := dropBacklog(ctx, b, d); err != nil {
			return err
		}
	}
	return b.AlterGroup(ctx, api.AlterGroupRequest{Group: d.Name, If: settings, Replace: true})
}

func (p *publisher) DetachSubscription(
	ctx context.Context, req *pb.DetachSubscriptionRequest,
) (*pb.DetachSubscriptionResponse, error) {
	b := grpcdoor.BrokerOf(ctx)
	_, d, err := find(ctx, b, req.GetSubscription(), kindSubscription)
	if err != nil {
		return nil, err
	}
	mark := map[string]string{detachedNote: yes}
	err = b.AlterGroup(ctx, api.AlterGroupRequest{Group: d.Name, If: d.Settings, Set: mark})
	if err == nil && d.Topic != "" {
		err = dropBacklog(ctx, b, &d)
	}
	return &pb.DetachSubscriptionResponse{}, err
}
