package matrix

import (
	"errors"
	"fmt"

	"github.com/apache/pulsar-client-go/pulsar"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// pulsarCompaction has a compacted topic with a TTL. A reader with ReadCompacted must not get the replaced value.
func pulsarCompaction() *state {
	const id, partition, ttl = "pulsar-compaction", "pulsar-compaction-partition-0", 86400
	body := unique()
	compacted := func(s *session) error {
		c, err := s.pulsar()
		if err != nil {
			return err
		}
		reader, err := c.CreateReader(
			pulsar.ReaderOptions{Topic: partition, StartMessageID: pulsar.EarliestMessageID(), ReadCompacted: true})
		if err != nil {
			return err
		}
		defer reader.Close()
		m, err := reader.Next(s.ctx)
		if err != nil {
			return err
		}
		return expect("first message of the compacted topic", string(m.Payload()), body)
	}
	declare := func(s *session) error {
		if err := createPulsarTopic(s, id, 2); err != nil {
			return err
		}
		p, err := s.pulsarProducer(pulsar.ProducerOptions{Topic: partition})
		if err != nil {
			return err
		}
		for _, value := range []string{"replaced", body} {
			if _, err := p.Send(s.ctx, &pulsar.ProducerMessage{Key: "k", Payload: []byte(value)}); err != nil {
				return err
			}
		}
		if err := s.pulsarAdmin(id).call(s.ctx, "POST /messageTTL", fmt.Sprint(ttl), nil); err != nil {
			return err
		}
		return compactPulsarPartition(s, partition)
	}
	check := func(s *session) error {
		var got int
		if err := s.pulsarAdmin(id).call(s.ctx, "GET /messageTTL", "", &got); err != nil {
			return err
		}
		return errors.Join(expect("TTL", got, ttl), compacted(s))
	}
	return &state{name: "compaction and TTL", id: id, declare: declare, check: check, newest: true}
}

// compactPulsarPartition succeeds only if its own compaction does. A change of leader interrupts that.
func compactPulsarPartition(s *session, partition string) error {
	err := s.pulsarAdmin(partition).call(s.ctx, "PUT /compaction", "", nil)
	if err != nil && says(err, "status 409") { // That of an earlier attempt is still running.
		return transient{err}
	}
	status := struct{ Status, LastError string }{Status: "RUNNING"}
	for err == nil && status.Status == "RUNNING" {
		err = measure.Pause(s.ctx, retryPause)
		if err == nil {
			err = s.pulsarAdmin(partition).call(s.ctx, "GET /compaction", "", &status)
		}
	}
	if err == nil && status.Status != "SUCCESS" {
		return transient{fmt.Errorf("the compaction has ended with %+v", status)}
	}
	return err
}
