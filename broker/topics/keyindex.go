package topics

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

// keyScanMax bounds the check of a topic's records before it gets a key index.
const keyScanMax = time.Hour

// keyScan verifies the partitions of the stored keys when a request enables a key index or changes its partitioner.
// Leaders enforce the partitioner only after the change, so a second pass covers what was appended in between.
type keyScan struct {
	ts            *Topics
	req           api.AlterTopicRequest
	before, after *metadata.Topic // nil: the request does not concern the key index
	verified      map[api.PartitionID]record.Offset
}

// scanKeys makes the first pass.
func (ts *Topics) scanKeys(ctx context.Context, req api.AlterTopicRequest) (*keyScan, error) {
	k := &keyScan{ts: ts, req: req, verified: map[api.PartitionID]record.Offset{}}
	if ts.cfg.VerifyKeys == nil || req.Set[metadata.KeyIndex] == "" && req.Set[metadata.KeyPartitioner] == "" &&
		!slices.Contains(req.Unset, metadata.KeyPartitioner) {
		return k, nil
	}
	err := ts.change(ctx, req.Name, true, func(t *metadata.Topic) (metadata.Command, error) {
		if err := checkMirrorSettings(t, req); err != nil {
			return nil, err
		}
		cmd, err := ts.planSettings(t, req)
		if err == nil {
			k.before, k.after = t, altered(t, cmd)
		}
		return nil, err
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, keyScanMax)
	defer cancel()
	return k, k.verify(ctx)
}

func altered(t *metadata.Topic, cmd *metadata.AlterTopic) *metadata.Topic {
	next := &metadata.Topic{Name: t.Name, Partitions: t.Partitions, Settings: map[string]string{}}
	maps.Copy(next.Settings, t.Settings)
	maps.DeleteFunc(next.Settings, func(key, _ string) bool { return slices.Contains(cmd.Unset, key) })
	maps.Copy(next.Settings, cmd.Set)
	return next
}

func (k *keyScan) verify(ctx context.Context) error {
	if k.after.KeyPartitioner() == k.before.KeyPartitioner() {
		return nil
	}
	return k.ts.cfg.VerifyKeys(ctx, k.after, k.verified)
}

// confirm makes the second pass, even if the client has gone. If the pass fails, it turns the index off.
func (k *keyScan) confirm(ctx context.Context) error {
	if k.after == nil || k.req.ValidateOnly {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), keyScanMax)
	defer cancel()
	defer context.AfterFunc(k.ts.route.Context, cancel)()
	t, err := k.ts.route.FindTopic(ctx, k.req.Name)
	if err != nil {
		return err
	}
	if len(t.Partitions) != len(k.after.Partitions) || t.KeyPartitioner() != k.after.KeyPartitioner() {
		clear(k.verified)
	}
	k.after = t
	failure := k.verify(ctx)
	if failure == nil {
		return nil
	}
	err = k.ts.route.Change(ctx, &metadata.AlterTopic{Name: t.Name, Unset: []string{metadata.KeyIndex}})
	if err != nil {
		return api.Errorf(api.CodeInvalidConfig, "turn %s off, which failed here (%v): %w", metadata.KeyIndex, err, failure)
	}
	return api.Errorf(api.CodeOf(failure), "the settings were changed, but %s is off: %w", metadata.KeyIndex, failure)
}
