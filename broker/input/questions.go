package input

import (
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/explain"
)

// AccessQuestion is what a user has typed to ask whether an operation is allowed.
type AccessQuestion struct{ Operation, Resource, Name, VHost, RoutingKey string }

// resourceOfTask has the type that a question about a task may name, besides the default, which is topic.
var resourceOfTask = map[string]api.ResourceType{
	explain.AMQPConsume: api.ResourceTopic, explain.AMQPPublish: api.ResourceTopic,
	explain.MQTTPublish: api.ResourceMQTTTopic, explain.MQTTSubscribe: api.ResourceMQTTTopic,
	explain.RabbitMQAdmin: api.ResourceCluster,
}

// Check refuses a question with a part that the answer would not consider. The gRPC API ignores such a part.
func (q AccessQuestion) Check() error {
	own, isTask := resourceOfTask[q.Operation]
	aboutCluster := q.Operation == explain.RabbitMQAdmin || q.Resource == api.ResourceCluster.String()
	switch {
	case q.VHost != "" && q.Operation != explain.AMQPConsume && q.Operation != explain.AMQPPublish:
		return fmt.Errorf("a virtual host applies only to %s and %s", explain.AMQPConsume, explain.AMQPPublish)
	case q.RoutingKey != "" && q.Operation != explain.AMQPPublish:
		return fmt.Errorf("a routing key applies only to %s", explain.AMQPPublish)
	case isTask && !slices.Contains([]string{"", api.ResourceTopic.String(), own.String()}, q.Resource):
		return fmt.Errorf("the resource type %.64q does not apply to %s: use %s", q.Resource, q.Operation, own)
	case aboutCluster && q.Name != "" && q.Name != api.ClusterName:
		return errors.New("a question about the cluster takes no name")
	}
	return nil
}

// StoredName returns the name to ask about. A task takes the application's name, and an operation that of the topic.
func (q AccessQuestion) StoredName() string {
	_, isTask := resourceOfTask[q.Operation]
	if isTask || q.Resource != "" && q.Resource != api.ResourceTopic.String() {
		return q.Name
	}
	return ACLTopic(q.Name, false)
}
