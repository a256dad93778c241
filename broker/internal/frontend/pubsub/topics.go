package pubsub

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
)

// publisher serves what concerns topics. A topic is a topic, however it was made.
type publisher struct {
	pb.UnimplementedPublisherServer
	believed func() time.Time // see Options.Believed
}

// The settings of topics that are used here.
const (
	retentionSetting = "retention.ms"
	bytesSetting     = "retention.bytes"
	sizeSetting      = "max.message.bytes"
	cleanupSetting   = "cleanup.policy"
)

func (p *publisher) CreateTopic(ctx context.Context, req *pb.Topic) (*pb.Topic, error) {
	r, err := newName(req.GetName(), kindTopic)
	if err == nil {
		err = checkTopic(req)
	}
	if err != nil {
		return nil, err
	}
	// The brokers' default may be compaction, which would leave only the last message of each ordering key. Or it may be a
	// limit in bytes, which would remove messages before the time that subscriptions are promised.
	set := map[string]string{sizeSetting: strconv.Itoa(requestMax), cleanupSetting: "delete", bytesSetting: "-1"}
	for key, value := range req.GetLabels() {
		set[api.TagPrefix+key] = value
	}
	if d := req.GetMessageRetentionDuration(); d != nil {
		set[retentionSetting] = milliseconds(max(d.AsDuration(), retentionDefault))
	}
	if err := setSchema(ctx, req.GetSchemaSettings(), set); err != nil {
		return nil, err
	}
	b := grpcdoor.BrokerOf(ctx)
	create := api.CreateTopicRequest{Name: r.name, Settings: set, AllowCollision: true}
	if _, err := b.CreateTopic(ctx, create); err != nil {
		if api.CodeOf(err) == api.CodeTopicAlreadyExists {
			return nil, alreadyExists(r)
		}
		return nil, err
	}
	return describeTopic(ctx, b, r)
}

// The bounds of message_retention_duration.
const retentionMin, retentionMax = 10 * time.Minute, 31 * 24 * time.Hour

// checkTopic refuses what has no effect here.
func checkTopic(t *pb.Topic) error {
	switch {
	case t.GetIngestionDataSourceSettings() != nil:
		return notServed("ingestion_data_source_settings")
	case len(t.GetMessageTransforms()) > 0:
		return notServed("message_transforms")
	case t.GetKmsKeyName() != "":
		return notServed("kms_key_name")
	case len(t.GetMessageStoragePolicy().GetAllowedPersistenceRegions()) > 0:
		return notServed("message_storage_policy")
	}
	return checkRetention(t.GetMessageRetentionDuration())
}

func checkRetention(d *durationpb.Duration) error {
	if d != nil && (!d.IsValid() || d.AsDuration() < retentionMin || d.AsDuration() > retentionMax) {
		return invalid("Invalid message_retention_duration: it must be from %s to %s", retentionMin, retentionMax)
	}
	return nil
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// findTopic finds a topic that there is, also if it was made a moment ago by another broker.
func findTopic(ctx context.Context, b api.Broker, r resource) (api.TopicMetadata, error) {
	t := b.Metadata([]string{r.name}).Topics
	if len(t) == 1 && t[0].Unknown && b.SyncMetadata(ctx) {
		t = b.Metadata([]string{r.name}).Topics
	}
	if len(t) != 1 || t[0].Unknown || t[0].Internal {
		return api.TopicMetadata{}, notFound(r)
	}
	if t[0].Denied {
		return t[0], api.Errorf(api.CodeTopicNotAuthorized, "the caller may not see topic %q", r.name)
	}
	return t[0], nil
}

func describeTopic(ctx context.Context, b api.Broker, r resource) (*pb.Topic, error) {
	if _, err := findTopic(ctx, b, r); err != nil {
		return nil, err
	}
	out := &pb.Topic{Name: r.String(), State: pb.Topic_ACTIVE}
	settings, err := b.TopicSettings(ctx, r.name)
	if api.CodeOf(err) == api.CodeTopicNotAuthorized { // who may see a topic may not always see its settings
		return out, nil
	}
	out.SchemaSettings = schemaSettings(ctx, settings)
	for _, s := range settings {
		if key, ok := strings.CutPrefix(s.Key, api.TagPrefix); ok {
			setIn(&out.Labels, key, s.Value)
		}
		if s.Key == retentionSetting && s.Source == api.SourceTopic {
			if ms, err := strconv.ParseInt(s.Value, 10, 64); err == nil && ms > 0 {
				ms = min(ms, time.Duration(math.MaxInt64).Milliseconds())
				out.MessageRetentionDuration = durationpb.New(time.Duration(ms) * time.Millisecond)
			}
		}
	}
	return out, err
}

func setIn(m *map[string]string, key, value string) {
	if *m == nil {
		*m = map[string]string{}
	}
	(*m)[key] = value
}

func (p *publisher) GetTopic(ctx context.Context, req *pb.GetTopicRequest) (*pb.Topic, error) {
	r, err := parseName(req.GetTopic(), kindTopic)
	if err != nil {
		return nil, err
	}
	return describeTopic(ctx, grpcdoor.BrokerOf(ctx), r)
}

func (p *publisher) UpdateTopic(ctx context.Context, req *pb.UpdateTopicRequest) (*pb.Topic, error) {
	r, err := parseName(req.GetTopic().GetName(), kindTopic)
	if err == nil {
		err = checkTopic(req.GetTopic())
	}
	if err != nil {
		return nil, err
	}
	b := grpcdoor.BrokerOf(ctx)
	old, err := describeTopic(ctx, b, r)
	if err != nil {
		return nil, err
	}
	change := api.AlterTopicRequest{Name: r.name, Set: map[string]string{}}
	var schemaPaths []string
	for _, path := range req.GetUpdateMask().GetPaths() {
		switch path {
		case "labels":
			for key := range old.GetLabels() {
				if _, kept := req.GetTopic().GetLabels()[key]; !kept {
					change.Unset = append(change.Unset, api.TagPrefix+key)
				}
			}
			for key, value := range req.GetTopic().GetLabels() {
				change.Set[api.TagPrefix+key] = value
			}
		case "message_retention_duration":
			if err := changeRetention(ctx, b, req.GetTopic().GetMessageRetentionDuration(), &change); err != nil {
				return nil, err
			}
		case "schema_settings", "schema_settings.schema", "schema_settings.encoding",
			"schema_settings.first_revision_id", "schema_settings.last_revision_id":
			schemaPaths = append(schemaPaths, path)
		default:
			return nil, invalid("Invalid update_mask provided in the UpdateTopicRequest: '%s' cannot be changed", clip(path))
		}
	}
	if len(req.GetUpdateMask().GetPaths()) == 0 {
		return nil, invalid("The update_mask in the UpdateTopicRequest must be set, and must contain a non-empty paths list.")
	}
	err = changeSchema(ctx, old.GetSchemaSettings(), req.GetTopic().GetSchemaSettings(), schemaPaths, &change)
	if err != nil {
		return nil, err
	}
	if _, err := b.AlterTopic(ctx, change); err != nil {
		return nil, err
	}
	return describeTopic(ctx, b, r)
}

// changeRetention has a topic keep messages for d (nil: the default), and at least for as long as its subscriptions
// are promised. They have no copies of their own. Those to come are promised retentionDefault.
func changeRetention(ctx context.Context, b api.Broker, d *durationpb.Duration, change *api.AlterTopicRequest) error {
	kept := max(d.AsDuration(), retentionDefault)
	for s, err := range listing.Subscriptions(ctx, b, listing.Range{Topic: change.Name}) {
		if err != nil {
			return err
		}
		if s.Settings[catalog.RetentionExtension] == "" {
			kept = max(kept, duration(s.Settings[expirySetting], 0))
		}
	}
	if d == nil && kept == retentionDefault {
		change.Unset = append(change.Unset, retentionSetting)
	} else {
		change.Set[retentionSetting] = milliseconds(kept)
	}
	return nil
}

func (p *publisher) DeleteTopic(ctx context.Context, req *pb.DeleteTopicRequest) (*emptypb.Empty, error) {
	r, err := parseName(req.GetTopic(), kindTopic)
	if err != nil {
		return nil, err
	}
	err = grpcdoor.BrokerOf(ctx).DeleteTopic(ctx, api.DeleteTopicRequest{Name: r.name, KeepBacklog: true})
	if err != nil {
		if api.CodeOf(err) == api.CodeUnknownTopicOrPartition {
			return nil, notFound(r)
		}
		return nil, err
	}
	return &emptypb.Empty{}, nil
}

func (p *publisher) ListTopics(ctx context.Context, req *pb.ListTopicsRequest) (*pb.ListTopicsResponse, error) {
	project, err := parseProject(req.GetProject())
	if err != nil {
		return nil, err
	}
	b := grpcdoor.BrokerOf(ctx)
	topics, next, err := takePage(listing.Topics(ctx, b, listing.Range{From: after(req.GetPageToken())}),
		req.GetPageSize(), func(t *api.TopicSummary) string { return t.Name })
	if err != nil {
		return nil, err
	}
	out := &pb.ListTopicsResponse{NextPageToken: next}
	for _, listed := range topics {
		t, err := describeTopic(ctx, b, resource{project.project, kindTopic, listed.Name})
		if err == nil { // else it was deleted meanwhile
			out.Topics = append(out.Topics, t)
		}
	}
	return out, nil
}

// pageMax is the most that a page of a list has, and what it has if the client does not say.
const pageMax = 1000

// page returns the names of one page, in order, and the token of the next one, which is the last name.
func page(names []string, size int32, token string) ([]string, string) {
	slices.Sort(names)
	i, found := slices.BinarySearch(names, token)
	if found {
		i++
	}
	names = names[i:]
	if size <= 0 || size > pageMax {
		size = pageMax
	}
	if len(names) <= int(size) {
		return names, ""
	}
	return names[:size], names[size-1]
}

func (p *publisher) ListTopicSubscriptions(
	ctx context.Context, req *pb.ListTopicSubscriptionsRequest,
) (*pb.ListTopicSubscriptionsResponse, error) {
	out := &pb.ListTopicSubscriptionsResponse{}
	var err error
	out.Subscriptions, out.NextPageToken, err = p.listOfTopic(ctx, req.GetTopic(), kindSubscription, req)
	return out, err
}

func (p *publisher) ListTopicSnapshots(
	ctx context.Context, req *pb.ListTopicSnapshotsRequest,
) (*pb.ListTopicSnapshotsResponse, error) {
	out := &pb.ListTopicSnapshotsResponse{}
	var err error
	out.Snapshots, out.NextPageToken, err = p.listOfTopic(ctx, req.GetTopic(), kindSnapshot, req)
	return out, err
}

// listOfTopic lists the names of subscriptions or unexpired snapshots of a topic.
func (p *publisher) listOfTopic(ctx context.Context, topic, kind string, of interface {
	GetPageSize() int32
	GetPageToken() string
}) (names []string, next string, err error) {
	r, err := parseName(topic, kindTopic)
	if err != nil {
		return nil, "", err
	}
	b := grpcdoor.BrokerOf(ctx)
	if _, err := findTopic(ctx, b, r); err != nil {
		return nil, "", err
	}
	token := strings.TrimPrefix(of.GetPageToken(), r.other(kind, "")) // these tokens are resource names
	found, next, err := pageOfKind(ctx, kind, r.name, of.GetPageSize(), token, func(s *api.SubscriptionDescription) bool {
		return s.Settings[detachedNote] == "" && (kind != kindSnapshot || expiry(s).After(p.believed()))
	})
	for _, s := range found {
		_, name := kindOf(s.Name)
		names = append(names, r.other(kind, name))
	}
	if next != "" {
		next = r.other(kind, next)
	}
	return names, next, err
}
