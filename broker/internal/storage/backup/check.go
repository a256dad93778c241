package backup

import (
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/raftlog"
)

// check makes sure that each partition of a new manifest has a log without holes, in objects of the backup's own
// cluster. A scan applies the same rules to a stored manifest.
func (m *manifest) check() error {
	if err := m.checkLogCount(); err != nil {
		return err
	}
	if err := m.checkTopics(); err != nil {
		return err
	}
	for _, t := range m.state.AllTopics() {
		for _, p := range t.Partitions {
			c := m.newLogCheck(topicPartition{t, p})
			if err := c.whole(m.Logs[p.Group]); err != nil {
				return fmt.Errorf("%s: %w", p, err)
			}
		}
	}
	return nil
}

func (m *manifest) checkLogCount() error {
	if n := m.state.PartitionCount(); n != len(m.Logs) || n != len(m.state.Groups()) {
		return fmt.Errorf("%d partitions have %d logs", n, len(m.Logs))
	}
	return nil
}

func (m *manifest) checkTopics() error {
	for _, t := range m.state.AllTopics() {
		if len(t.Partitions) == 0 || t.ReplicationFactor < 1 {
			return fmt.Errorf("topic %q has no partitions or replicas", t.Name)
		}
		if err := metadata.ValidateTopicName(api.OriginalTopic(t.Name)); err != nil || strings.Contains(t.Name, "/") {
			return fmt.Errorf("invalid topic name %.300q", t.Name)
		}
		for _, p := range t.Partitions {
			if p.Group == metadata.Group || p.Group >= m.state.NextGroup {
				return fmt.Errorf("%s: %w", p, errNoLog)
			}
		}
	}
	return nil
}

var errNoLog = errors.New("it has no log")

type topicPartition struct {
	topic     *metadata.Topic
	partition *metadata.Partition
}

// logCheck validates the extents of one log, one at a time.
type logCheck struct {
	topicPartition
	tieredPrefix, dataPrefix string
	last                     raftlog.Index // of Begin, and then of the latest range
}

func (m *manifest) newLogCheck(of topicPartition) logCheck {
	return logCheck{topicPartition: of, dataPrefix: dataPrefix(m.info.ClusterID),
		tieredPrefix: objectstore.PartitionPrefix(m.info.ClusterID, of.topic.ID, of.partition.Partition)}
}

func (c *logCheck) whole(l *partitionLog) error {
	if l == nil {
		return errNoLog
	}
	if l.Begin != (extent{}) {
		if err := c.reference(l.Begin); err != nil {
			return err
		}
	}
	c.last = l.Begin.Info.LastIndex
	if err := l.eachRange(c.nextRange); err != nil {
		return err
	}
	if err := l.eachTiered(c.reference); err != nil {
		return err
	}
	return c.end(l.Cut)
}

func (c *logCheck) reference(x extent) error {
	own := strings.HasPrefix(x.Object, c.tieredPrefix) || strings.HasPrefix(x.Object, c.dataPrefix)
	if !own || objectstore.CheckName(x.Object) != nil || x.Offset < 0 || x.Info.Size <= 0 {
		return fmt.Errorf("invalid reference to object %.100q", x.Object)
	}
	return nil
}

func (c *logCheck) nextRange(x extent) error {
	if err := c.reference(x); err != nil {
		return err
	}
	if !x.isRange() || x.Info.FirstIndex != c.last+1 || x.Info.LastIndex <= c.last {
		return fmt.Errorf("entry %d is missing", c.last+1)
	}
	c.last = x.Info.LastIndex
	return nil
}

func (c *logCheck) end(cut extent) error {
	if err := c.reference(cut); err != nil {
		return err
	}
	if c.topic.Kind == metadata.KindData && c.last != cut.Info.LastIndex {
		return fmt.Errorf("its log ends at entry %d instead of %d", c.last, cut.Info.LastIndex)
	}
	return nil
}
