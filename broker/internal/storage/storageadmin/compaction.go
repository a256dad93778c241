package storageadmin

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
)

// CheckCompaction refuses to turn on compaction for a topic with records in the object store, which cannot be
// compacted. compactionWarning covers the leaders that do not answer, and a change of the brokers' default.
func (a *Admin) CheckCompaction(ctx context.Context, topic string) error {
	for _, r := range a.reports(ctx, topic) {
		for _, p := range r.partitions {
			if p.RemoteBytes > 0 {
				return api.Errorf(api.CodeInvalidConfig, "cleanup.policy=compact: %s/%d has records in the object store, "+
					"which cannot be compacted: delete them first, or copy the records to a compacted topic", topic,
					p.partition)
			}
		}
	}
	return nil
}

// compactionWarning names the first partition that this broker leads, and in which tiering and compaction conflict.
func (a *Admin) compactionWarning() string {
	s := a.route.Metadata.Latest()
	for _, p := range a.cfg.Tiered() {
		t := s.Topic(p.Topic)
		if t == nil {
			continue
		}
		switch c := s.TopicConfig(t, a.route.ID); {
		case !c.IsCompacted():
		case p.RemoteBytes > 0:
			return fmt.Sprintf("%s/%d is not compacted while it has records in the object store", p.Topic, p.Partition)
		case c.Tiering.Enabled:
			return fmt.Sprintf("%s/%d is not tiered, because the brokers' log.cleanup.policy compacts it", p.Topic,
				p.Partition)
		}
	}
	return ""
}
