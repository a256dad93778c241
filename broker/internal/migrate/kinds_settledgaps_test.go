package migrate_test

import (
	"time"

	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// writeSettledGaps leaves a queue that has lost the accepted messages behind one that was released.
func writeSettledGaps(s *session, name string) {
	s.createTopic(name, settings{"queue": "true", "queue.backoff.ms": "0", "retention.bytes": "0"})
	q := s.client.Queue(name)
	ok(s, q.Send(s.ctx, &client.Record{Value: []byte("old")}))
	old := try(q.Receive(s.ctx, 1, time.Hour)).must(s)[0]
	for i := range int64(sampleCount) {
		s.produce(name, 0, &pb.Record{Value: sample(i).Value}) // records with distinct keys would stay
		ok(s, try(q.Receive(s.ctx, 1, time.Hour)).must(s)[0].Accept(s.ctx))
	}
	ok(s, old.Release(s.ctx, 0))
	s.eventually("the accepted messages are removed", func() bool { return len(s.read(name, 0, false)) < sampleCount/2 })
}

func checkSettledGaps(s *session, name string) {
	records := s.read(name, 0, false)
	if len(records) >= sampleCount/2 {
		s.Errorf("%d records are left", len(records))
	}
	messages := s.take(&pb.QueueRef{Queue: name}, sampleCount)
	equal(s, "messages", len(messages), 1)
	equal(s, "value", string(messages[0].GetRecord().GetValue()), "old")
	equal(s, "deliveries", int(messages[0].GetDeliveries()), 2)
}
