package access

import (
	"errors"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
)

// The arguments of a stream can remove messages only from a topic that a declaration has created.
func TestStreamsOnExistingTopics(t *testing.T) {
	b := startSecured(t)
	mark := []api.ObjectWrite{{Kind: "amqp.stream", Value: []byte("{}")}}
	for _, c := range []struct {
		topic       api.CreateTopicRequest
		needsDelete bool
	}{
		{api.CreateTopicRequest{Name: "plain"}, false},
		{api.CreateTopicRequest{Name: "created", Objects: mark}, true},
		{api.CreateTopicRequest{Name: "queue", Settings: queueSettings}, true},
	} {
		t.Run(c.topic.Name, func(test *testing.T) {
			t := b.newTrial(test, path{}, aLog, api.OpRead)
			c.topic.Partitions = 1
			_, err := b.CreateTopic(t.ctx, c.topic)
			must(test, err)
			t.grant(t.acl(api.OpCreate, api.ResourceTopic, c.topic.Name))
			_, err = t.amqp().QueueDeclare(c.topic.Name, true, false, false, false,
				amqp091.Table{"x-queue-type": "stream", "x-max-age": "1s"})
			if !c.needsDelete {
				must(test, err)
				return
			}
			e, ok := errors.AsType[*amqp091.Error](err)
			if !ok || e.Code != amqp091.AccessRefused || !strings.Contains(e.Reason, "delete") {
				test.Errorf("got %v, want a refusal that names the permission to delete", err)
			}
		})
	}
}
