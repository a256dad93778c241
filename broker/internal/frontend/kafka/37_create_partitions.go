package kafka

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// CreatePartitions, versions 0 to 3. v2: flexible. Brokers of the new partitions may be named.

func (s *service) createPartitions(_ context.Context, r *request, req *kmsg.CreatePartitionsRequest) reply {
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	count := map[string]int{}
	for _, t := range req.Topics {
		count[t.Topic]++
	}
	req.Topics = onceBy(req.Topics, func(t kmsg.CreatePartitionsRequestTopic) string { return t.Topic })
	answer := func(i int, code int16, message *string) kmsg.CreatePartitionsResponseTopic {
		out := kmsg.NewCreatePartitionsResponseTopic()
		out.Topic, out.ErrorCode, out.ErrorMessage = req.Topics[i].Topic, code, message
		return out
	}
	before := s.topicsNamed(slices.Collect(maps.Keys(count)))
	resp.Topics = changeTopics(s, r, req.TimeoutMillis, len(req.Topics),
		func(ctx context.Context, i int) kmsg.CreatePartitionsResponseTopic {
			in := &req.Topics[i]
			if count[in.Topic] > 1 {
				return answer(i, errInvalidRequest, text(topicTwice))
			}
			grow := api.CreatePartitionsRequest{Name: in.Topic, Total: in.Count, ValidateOnly: req.ValidateOnly}
			for _, a := range in.Assignment {
				grow.Assignment = append(grow.Assignment, brokerIDs(a.Replicas))
			}
			d, err := s.broker.CreatePartitions(ctx, grow)
			if codeOf(err, admin) == errInvalidPartitions && in.Count > partitionsAtOnce {
				err = errTooManyPartitions()
			}
			if err == nil && !req.ValidateOnly {
				err = errLeaderless(&d)
			}
			return answer(i, codeOf(err, admin), messageOf(err))
		}, func(i int) kmsg.CreatePartitionsResponseTopic {
			in := &req.Topics[i]
			now := len(s.topicsNamed([]string{in.Topic})[in.Topic].Partitions)
			if !req.ValidateOnly && now == int(in.Count) && now > len(before[in.Topic].Partitions) {
				return answer(i, errNone, nil) // only the leaders are missing, for which Kafka does not wait
			}
			return answer(i, errRequestTimedOut, text(tooLate))
		})
	return resp
}
