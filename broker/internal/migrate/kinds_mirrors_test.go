package migrate_test

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
)

// writeMirrors leaves a paused and a promoted link. Neither contacts its source again.
func writeMirrors(s *session, name string) {
	from := connectTo(s.T, brokertest.Start(s.T, brokertest.Options{Brokers: 1}))
	for _, link := range []string{name + "-paused", name + "-promoted"} {
		from.createTopic(link, nil)
		from.produceValues(link, "trimmed", "kept")
		try(from.admin.DeleteRecords(s.ctx, client.TopicPartition{Topic: link}, 1)).must(s)
		try(s.admin.CreateMirror(s.ctx, client.MirrorSpec{Name: link, Topics: link, BytesPerSecond: 1 << 20,
			Source: client.MirrorSource{Brokers: []string{from.at.kafka}}})).must(s)
		s.eventually("the mirror has caught up", func() bool {
			partitions := try(s.admin.MirrorStatus(s.ctx, link)).must(s)[0].Partitions
			return len(partitions) > 0 && partitions[0].End == 2
		})
	}
	try(s.admin.PauseMirror(s.ctx, name+"-paused")).must(s)
	try(s.admin.PromoteMirror(s.ctx, name+"-promoted", client.PromoteOptions{})).must(s)
}

func checkMirrors(s *session, name string) {
	for state, want := range map[string]error{"paused": kerr.PolicyViolation, "promoted": nil} {
		link := name + "-" + state
		m := try(s.admin.MirrorStatus(s.ctx, link)).must(s)[0]
		equal(s, link, []any{m.State, m.Topics, m.BytesPerSecond}, []any{state, link, int64(1 << 20)})
		equal(s, "first record of "+link, valuesOf(s.read(link, 1, false))[0], "kept")
		if err := s.kafka.ProduceSync(s.ctx, &kgo.Record{Topic: link}).FirstErr(); !errors.Is(err, want) {
			s.Errorf("producing to %s: got %v, want %v", link, err, want)
		}
	}
}
