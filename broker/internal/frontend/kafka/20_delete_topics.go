package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DeleteTopics, versions 0 to 6. v4: flexible; v5: messages; v6: topic IDs.

func (s *service) deleteTopics(_ context.Context, r *request, req *kmsg.DeleteTopicsRequest) reply {
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	topics := req.Topics
	for _, name := range req.TopicNames {
		topics = append(topics, kmsg.DeleteTopicsRequestTopic{Topic: text(name)})
	}
	names, ids, known := map[string]int{}, map[[16]byte]int{}, topicNames{s: s}
	for _, t := range topics {
		if t.Topic != nil {
			names[*t.Topic]++
		} else {
			ids[t.TopicID]++
		}
	}
	type identity struct {
		name string
		id   [16]byte
	}
	topics = onceBy(topics, func(t kmsg.DeleteTopicsRequestTopic) identity {
		return identity{orEmpty(t.Topic), t.TopicID}
	})
	answer := func(i int, code int16, message *string) kmsg.DeleteTopicsResponseTopic {
		out := kmsg.NewDeleteTopicsResponseTopic()
		out.Topic, out.TopicID, out.ErrorCode, out.ErrorMessage = topics[i].Topic, topics[i].TopicID, code, message
		return out
	}
	resp.Topics = changeTopics(s, r, req.TimeoutMillis, len(topics),
		func(ctx context.Context, i int) kmsg.DeleteTopicsResponseTopic {
			t := topics[i]
			byID := t.Topic == nil
			switch {
			case byID == (t.TopicID == [16]byte{}):
				return answer(i, errInvalidRequest, text("specify either a topic name or a topic ID"))
			case byID && ids[t.TopicID] > 1, !byID && names[*t.Topic] > 1:
				return answer(i, errInvalidRequest, text(topicTwice))
			}
			name, code := known.of(orEmpty(t.Topic), t.TopicID, byID)
			if code != errNone {
				return answer(i, code, nil)
			}
			m, synced := s.current(ctx, []string{name})
			before := byName(m)[name]
			// As in Kafka, the client must be allowed to describe the topic, and may then learn that it does not exist.
			// A client that may not delete it either is refused by the deletion, so that the audit log has the attempt.
			if before.Denied && s.may(api.OpDelete, api.ResourceTopic, name) {
				return answer(i, errTopicAuthorizationFailed, text("the client may not describe the topic"))
			}
			err := s.broker.DeleteTopic(ctx, api.DeleteTopicRequest{Name: name, ID: t.TopicID})
			if before.Unknown && !before.Denied && synced && codeOf(err, admin) == errTopicAuthorizationFailed {
				err = api.Errorf(api.CodeUnknownTopicOrPartition, "topic %q does not exist", name)
			}
			if byID && err != nil && api.CodeOf(err) == api.CodeUnknownTopicOrPartition {
				return answer(i, errUnknownTopicID, nil)
			}
			out := answer(i, codeOf(err, admin), messageOf(err))
			out.Topic = text(name)
			if err == nil && !byID {
				out.TopicID = before.ID
			}
			return out
		}, func(i int) kmsg.DeleteTopicsResponseTopic { return answer(i, errRequestTimedOut, text(tooLate)) })
	return resp
}
