package matrix

import (
	"bytes"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// kafkaOffsetsTopic commits an offset, which a reader of __consumer_offsets must find.
func kafkaOffsetsTopic() *state {
	const id = "kafka-monitored"
	check := func(s *session) error {
		k, err := s.kafka(kgo.ConsumeTopics("__consumer_offsets"))
		if err != nil {
			return err
		}
		note := unique()
		hasNote := func(r *kgo.Record) bool { return bytes.Contains(r.Value, []byte(note)) }
		committed, err := kadm.NewClient(k).CommitOffsets(s.ctx, id, kadm.Offsets{id: {0: {Topic: id, Metadata: note}}})
		err = errors.Join(err, committed.Error())
		for err == nil {
			fetches := k.PollFetches(s.ctx)
			if slices.ContainsFunc(fetches.Records(), hasNote) {
				return nil
			}
			err = errors.Join(fetches.Err(), s.ctx.Err())
		}
		return err
	}
	declare := func(s *session) error {
		if err := createKafkaTopic(s, id, nil); err != nil {
			return err
		}
		return check(s)
	}
	return &state{name: "`__consumer_offsets`", id: id, declare: declare, check: check, newest: true}
}
