package bridge

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

func TestAReadOnlyTopicGetsNoCopy(t *testing.T) {
	topic := &metadata.Topic{Name: mqtt.DefaultTopic, Partitions: []*metadata.Partition{{Group: 1}}}
	set := rules.New(&metadata.State{Topics: map[string]*metadata.Topic{topic.Name: topic}})
	b := &Bridge{cfg: Config{Rules: func() *rules.Set { return set }, Guarded: func() bool { return false },
		Now: time.Now}}
	for _, mirror := range []*metadata.TopicMirror{nil, {}} {
		topic.Mirror = mirror
		_, copied := b.Destination(mq.DefaultVHost, &mq.Message{RoutingKey: "a"}, mq.Passage{}, ops.Permissions{})
		if copied != (mirror == nil) {
			t.Errorf("with the mirror %v, copied is %t", mirror, copied)
		}
	}
}
