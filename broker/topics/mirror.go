package topics

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// PlanMirror returns the command that creates a mirror topic, or grows it if t is not nil. The caller adds the link.
func (ts *Topics) PlanMirror(t *metadata.Topic, req api.CreateTopicRequest) (cmd metadata.MirrorTopic, err error) {
	if t != nil {
		cmd.Grow, err = ts.planGrowth(t, api.CreatePartitionsRequest{Name: t.Name, Total: req.Partitions})
		if err == nil && (&metadata.Topic{Settings: req.Settings}).Grows() { // the mirror may not have the setting yet
			cmd.Grow.Inherit = true
		}
	} else if err = ts.checkNewTopic(&req); err == nil {
		cmd.Create, err = ts.planTopic(ts.route.Context, req, metadata.KindData, false)
	}
	return cmd, ts.route.Error(err, nil)
}

// AcceptSettings returns settings in their stored form, or the reason why this cluster refuses them.
func (ts *Topics) AcceptSettings(set map[string]string) (map[string]string, error) {
	set, err := metadata.StoredSettings(set, ts.route.Metadata.Level())
	if err != nil {
		return nil, err
	}
	return set, ts.checkSettings(set)
}

// AlterMirror gives a mirror topic the settings of its source, which AlterTopic refuses to change.
func (ts *Topics) AlterMirror(ctx context.Context, req api.AlterTopicRequest) error {
	plan := func(t *metadata.Topic) (metadata.Command, error) { return ts.planSettings(t, req) }
	return ts.change(ctx, req.Name, false, plan)
}

// IsLocalSetting reports whether a setting concerns a cluster's own replicas and storage, and is never mirrored.
func IsLocalSetting(key string) bool {
	return slices.ContainsFunc([]string{"remote.", "local.retention.", "min.insync.", "unclean.", "flush",
		"leader.replication.", "follower.replication."}, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// checkMirrorSettings refuses a change that the source would undo. Compaction could delete records in the meantime.
func checkMirrorSettings(t *metadata.Topic, req api.AlterTopicRequest) error {
	if !t.ReadOnly() {
		return nil
	}
	if len(req.Objects) > 0 && t.Mirror.Mode == metadata.MirrorReadOnly { // the target may have made its last copy
		return api.Errorf(api.CodePolicyViolation, "topic %q is read-only during the switchover of mirror %q", t.Name,
			t.Mirror.Link)
	}
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(req.Set)), req.Unset) {
		before, was := t.Settings[key]
		if after, is := req.Set[key]; (is != was || after != before) && !IsLocalSetting(key) {
			return api.Errorf(api.CodePolicyViolation,
				"topic %q belongs to mirror %q: change %q where it is writable", t.Name, t.Mirror.Link, key)
		}
	}
	return nil
}
