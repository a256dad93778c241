package links

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/topics"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// inherited settings decide which records are kept or accepted, so they are copied even from the source's defaults.
var inherited = []string{"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms",
	"min.compaction.lag.ms", "max.message.bytes", "message.timestamp.type"}

func (r *round) copyTopics(ctx context.Context, theirs sourceTopics, peer mirror.PeerReply) (failed error) {
	s, asked := r.state(), map[string]bool{}
	for _, name := range sortedKeys(theirs) {
		_, inspected := peer.Incarnations[name]
		switch t := s.Topic(name); {
		case slices.Contains(peer.Upstream[name], s.ClusterID):
			r.warn("topic %q is not copied: it comes from this cluster, which would form a loop", name)
		case !r.copiesTenant(tenancy.Of(name)): // the tenant has a warning of its own
		case t != nil && (t.Mirror == nil || t.Mirror.Link != r.link.Name):
			r.warn("topic %q is not copied: it already exists in this cluster", name)
		case t == nil && r.link.State == mirror.Draining:
			r.warn("topic %q is not copied: it had no mirror when the switchover began", name)
		case len(theirs[name].Partitions) == 0:
			failed = fmt.Errorf("topic %q has no partitions at the source yet", name)
		case t == nil && peer.Incarnations != nil && !inspected:
			failed = fmt.Errorf("topic %q is not known to all brokers of the source yet", name)
		case t == nil || sameTopic(t, theirs):
			asked[name] = true
		}
	}
	if len(asked) == 0 {
		return failed
	}
	resources, err := r.describeTopics(ctx, sortedKeys(asked), peer.SettingsDigest)
	if err != nil {
		return err
	}
	// A dead-letter topic must exist before the queues that name it.
	slices.SortStableFunc(resources, func(a, b kmsg.DescribeConfigsResponseResource) int {
		return strings.Compare(deadLetterTopic(a), deadLetterTopic(b))
	})
	for _, res := range resources {
		name, err := res.ResourceName, kerr.ErrorForCode(res.ErrorCode)
		if err == nil && asked[name] {
			want := api.CreateTopicRequest{Name: name, Partitions: int32(len(theirs[name].Partitions)),
				Settings: r.settingsOf(res), AllowCollision: true}
			err = r.copyTopic(ctx, s.Topic(name), want, peer.Incarnations[name], metadata.TopicMirror{Link: r.link.Name,
				SourceID: theirs[name].TopicID, Upstream: append(peer.Upstream[name], r.link.SourceClusterID)})
		}
		failed = cmp.Or(failed, r.require(err, "topic", name))
	}
	return failed
}

func deadLetterTopic(res kmsg.DescribeConfigsResponseResource) string {
	for _, c := range res.Configs {
		if c.Name == metadata.DeadLetterTopic {
			return orEmpty(c.Value)
		}
	}
	return ""
}

// settingsOf returns the settings that a mirror takes from its source.
func (r *round) settingsOf(res kmsg.DescribeConfigsResponseResource) map[string]string {
	out, defaults := map[string]string{}, map[string]string{}
	take := func(key, value string) {
		set, err := r.cfg.Topics.AcceptSettings(map[string]string{key: value})
		if err != nil {
			r.warn("setting %s of topic %q is not copied: %.120s", key, res.ResourceName, err)
			r.noteLoss(fmt.Sprintf("setting %s of topic %q: %.120s", key, res.ResourceName, err))
			return
		}
		maps.Copy(out, set)
	}
	for _, c := range res.Configs {
		switch {
		case c.Value == nil || topics.IsLocalSetting(c.Name):
		case c.Source == kmsg.ConfigSourceDynamicTopicConfig:
			take(c.Name, *c.Value)
		case slices.Contains(inherited, c.Name):
			defaults[c.Name] = *c.Value
		}
	}
	for _, own := range r.ownSettings(out) {
		if value, ok := defaults[own.Key]; ok && value != own.Value {
			take(own.Key, value)
		}
	}
	return out
}

// copyTopic creates a mirror topic if t is nil, and otherwise updates it.
func (r *round) copyTopic(
	ctx context.Context, t *metadata.Topic, want api.CreateTopicRequest, incarnation int64, mirror metadata.TopicMirror,
) error {
	if t == nil || len(t.Partitions) < int(want.Partitions) {
		cmd, err := r.cfg.Topics.PlanMirror(t, want)
		if err != nil {
			return err
		}
		cmd.Revision, cmd.Mirror = r.link.Revision, mirror
		if t == nil && r.route.Metadata.Level() >= feature.TopicIdentity {
			cmd.Create.CopyIncarnation(incarnation)
		}
		if err := r.route.Change(ctx, &cmd); err != nil || t == nil {
			return err
		}
	}
	alter := api.AlterTopicRequest{Name: t.Name, Set: maps.Clone(want.Settings)}
	for key, have := range t.Settings {
		if value, ok := want.Settings[key]; !ok && !topics.IsLocalSetting(key) {
			alter.Unset = append(alter.Unset, key)
		} else if value == have {
			delete(alter.Set, key)
		}
	}
	if err := r.unchanged(r.link); err != nil || len(alter.Set)+len(alter.Unset) == 0 {
		return err
	}
	return r.tolerateLoss(r.cfg.Topics.AlterMirror(ctx, alter), "the configuration of topic", t.Name)
}
