package applications

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// createTopic is "topic PARTITIONS SETTING...".
func (s *session) createTopic(call harness.Call) ([]string, error) {
	configs := map[string]*string{}
	for _, option := range call.Options() {
		configs[option[0]] = &option[1]
	}
	_, err := s.admin.CreateTopic(call.Context, int32(number(call.Arg(0))), brokerCount, configs, s.topic)
	if err != nil {
		return nil, err
	}
	return s.ready(call)
}

// ready is "ready PARTITIONS". It waits until all brokers know so many partitions, and their leaders serve them.
func (s *session) ready(call harness.Call) ([]string, error) {
	return nil, await(call.Context, func() error {
		partitions, err := s.partitions(call.Context)
		if err != nil {
			return err
		}
		s.ends, err = s.offsets(call.Context, s.admin.ListEndOffsets)
		if err == nil && min(len(partitions), len(s.ends)) != int(number(call.Arg(0))) {
			return errors.New("the topic has another number of partitions")
		}
		return err
	})
}

// stored shows all records of the topic, including those of aborted transactions.
func (s *session) stored(call harness.Call) ([]string, error) {
	if err := s.awaitMarkers(call.Context); err != nil {
		return nil, err
	}
	log, err := s.log(call.Context, kgo.ReadUncommitted())
	return summaries(log), err
}
