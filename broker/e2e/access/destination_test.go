package access

import (
	"github.com/rabbitmq/amqp091-go"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// kinds is a set of the types of destination.
type kinds uint16

const (
	aLog kinds = 1 << iota // a topic as Kafka has it
	anIndexedLog
	aQueue
	anAMQPQueue // declared over AMQP 0-9-1
	aReplyQueue // of direct reply-to
	aTopic      // of JMS
	anExchange
	anMQTTTopic
	// Both are subscriptions that are queues. The user has all permissions on the name of the first, and lacks its topic.
	// The user lacks the group of the second, and is denied its name.
	aSubscriptionOfATopic
	aSubscriptionOfAGroup

	aSubscription = aSubscriptionOfATopic | aSubscriptionOfAGroup
	anyAMQP       = anAMQPQueue | aTopic | anExchange
)

var nouns = map[kinds]string{
	aLog: "log", anIndexedLog: "indexed log", aQueue: "queue", anAMQPQueue: "AMQP queue", aReplyQueue: "reply queue",
	aTopic: "JMS topic", anExchange: "exchange", anMQTTTopic: "MQTT topic",
	aSubscriptionOfATopic: "subscription of a topic", aSubscriptionOfAGroup: "subscription of a group",
}

// recordKey is the key of all records.
const recordKey = "k"

var queueSettings = map[string]string{"queue": "true"}

// destination is what a trial's user may or may not use.
type destination struct {
	kind              kinds
	name              string
	address           string // in STOMP and AMQP 1.0
	exchange, key     string // in AMQP 0-9-1; key is also the MQTT topic
	allowance, denial api.ACL

	// These act as a super user. nextArrival is for trials that write.
	put         func(body string)
	nextArrival func() (body string)
}

// createDestination also gives the user all that the paths need besides the allowance.
func (t *trial) createDestination(kind kinds, name string, operation api.Operation) {
	t.kind, t.name, t.key = kind, name, name
	resource, allowed, denied := api.ResourceTopic, name, name
	own := []api.ACL{t.acl(api.OpAll, resource, t.own), t.acl(api.OpAll, resource, t.own+"-"),
		t.acl(api.OpAll, api.ResourceGroup, t.own)}
	switch kind {
	case aLog, anIndexedLog, aQueue:
		t.createTopic(name, map[kinds]map[string]string{
			aQueue: queueSettings, anIndexedLog: {"key.index": "true", "retention.ms": "-1"},
		}[kind])
		t.useLog()
		own = append(own, t.acl(api.OpDescribe, resource, name), t.acl(api.OpAlterConfigs, resource, name))
	case anAMQPQueue:
		t.address = "/queue/" + name
		t.declare(t.rootAMQP(), name, false, nil)
		t.useLog()
	case aSubscriptionOfATopic, aSubscriptionOfAGroup:
		t.createSubscription()
		return
	case aReplyQueue:
		t.createReplyQueue()
		allowed = mq.Name{VHost: mq.DefaultVHost, Name: t.key}.Topic()
		denied = allowed
	case anExchange:
		t.address, t.exchange, t.key = "/exchange/"+name+"/key", name, "key"
		t.note(t.rootAMQP().ExchangeDeclare(name, "fanout", true, false, false, false, nil))
		t.useExchange(operation)
	case aTopic:
		t.exchange, t.key = mq.TopicExchange, "VirtualTopic."+name
		t.address = "/topic/" + t.key
		allowed, denied = mq.TopicExchange, mq.TopicExchange+"."+t.key
		t.useExchange(operation)
		own = append(own, t.acl(api.OpAll, resource, "amq.topic."+t.own), t.acl(api.OpAll, resource, "Consumer."),
			t.acl(api.OpRead, resource, "jms.subscription."), t.acl(api.OpCreate, resource, "amq.topic"))
	case anMQTTTopic:
		t.key = name + "/key"
		resource, allowed, denied = api.ResourceMQTTTopic, name+"/#", t.key
		t.useMQTT(operation)
		own = append(own, t.acl(api.OpAll, resource, t.own))
	}
	t.allowance, t.denial = t.acl(operation, resource, allowed), t.acl(operation, resource, denied)
	t.denial.Permission = api.Deny
	t.grant(own...)
}

// createSubscription makes t.key a subscription to the topic t.name.
func (t *trial) createSubscription() {
	t.key = "queue-" + t.name
	t.address = "/queue/" + t.key
	t.createTopic(t.name, nil)
	t.useLog()
	create := func() error {
		return errorOf(pb.NewQueueManagementClient(t.broker.rootConn).CreateSubscriptionQueue(t.ctx,
			&pb.CreateSubscriptionQueueRequest{Queue: &pb.QueueRef{Queue: t.name, Subscription: t.key}}))
	}
	err := create()
	for status.Code(err) == codes.Unavailable && t.ctx.Err() == nil { // a busy broker's metadata can lag
		err = create()
	}
	must(t.T, err)
	topic, group := t.acl(api.OpRead, api.ResourceTopic, t.name), t.acl(api.OpRead, api.ResourceGroup, t.key)
	name := t.acl(api.OpAll, api.ResourceTopic, t.key)
	own := []api.ACL{t.acl(api.OpAll, api.ResourceTopic, t.own), t.acl(api.OpAll, api.ResourceGroup, t.own),
		t.acl(api.OpAlterConfigs, api.ResourceGroup, t.key), t.acl(api.OpDelete, api.ResourceGroup, t.key)}
	if t.kind == aSubscriptionOfATopic {
		t.allowance, t.denial = topic, topic
		own = append(own, group, name)
	} else {
		t.allowance, t.denial = group, t.acl(api.OpRead, api.ResourceTopic, t.key)
		own = append(own, topic)
	}
	t.denial.Permission = api.Deny
	t.grant(own...)
}

func (t *trial) createTopic(name string, settings map[string]string) {
	must(t.T, errorOf(t.broker.CreateTopic(t.ctx, api.CreateTopicRequest{Name: name, Partitions: 1, Settings: settings})))
}

func (t *trial) useLog() {
	t.put = func(body string) { t.produce(t.name, body) }
	t.nextArrival = t.tail(t.name)
}

func records(body string, headers ...*pb.RecordHeader) []*pb.Record {
	return []*pb.Record{{Key: []byte(recordKey), Value: []byte(body), Headers: headers}}
}

func produceRequest(topic string, list []*pb.Record) *pb.ProduceRequest {
	return &pb.ProduceRequest{Topic: topic, Payload: &pb.ProduceRequest_Records{Records: &pb.Records{Records: list}}}
}

// produce appends as a super user.
func (t *trial) produce(topic, body string, headers ...*pb.RecordHeader) {
	_, err := pb.NewLogClient(t.broker.rootConn).Produce(t.ctx, produceRequest(topic, records(body, headers...)))
	must(t.T, err)
}

// tail returns a function that waits for the next committed record of a topic, as a super user.
func (t *trial) tail(topic string) func() string {
	req := &pb.ReadRequest{Topic: topic, Decode: true, ReadCommitted: true, MinBytes: 1, MaxWaitMs: 1000}
	return func() string {
		for {
			resp, err := pb.NewLogClient(t.broker.rootConn).Read(t.ctx, req)
			must(t.T, err)
			if list := resp.GetData().GetRecords(); len(list) > 0 {
				req.Offset = list[0].GetOffset() + 1
				return string(list[0].GetValue())
			}
			req.Offset = max(req.Offset, resp.GetData().GetNextOffset())
		}
	}
}

// ownQueue creates the user's queue, and returns a function that receives its next message.
func (t *trial) ownQueue() (receive func()) {
	t.createTopic(t.own, queueSettings)
	next := t.tail(t.own)
	return func() {
		if t.failure == nil {
			t.receive(next(), nil)
		}
	}
}

func (t *trial) useExchange(operation api.Operation) {
	t.put = t.publishAsRoot
	if operation == api.OpWrite {
		root, queue := t.rootAMQP(), "watching-"+t.own
		t.declare(root, queue, true, nil)
		t.note(root.QueueBind(queue, t.key, t.exchange, false, nil))
		t.nextArrival = t.watch(queue)
	}
}

func (t *trial) publishAsRoot(body string) {
	must(t.T, t.rootAMQP().publish(t.exchange, t.key, amqp091.Publishing{Body: []byte(body)}))
}

func (t *trial) watch(queue string) func() string {
	deliveries, err := t.rootAMQP().Consume(queue, "", true, false, false, false, nil)
	must(t.T, err)
	return func() string { return string(await(t, deliveries).Body) }
}

// createReplyQueue learns the queue's name from a request, as a server does.
func (t *trial) createReplyQueue() {
	root := t.rootAMQP()
	t.put, t.nextArrival = t.publishAsRoot, t.watch(mq.ReplyTo)
	t.declare(root, t.name, true, nil)
	must(t.T, root.publish("", t.name, amqp091.Publishing{ReplyTo: mq.ReplyTo}))
	request, _, err := root.Get(t.name, true)
	must(t.T, err)
	t.key = request.ReplyTo
	t.address = "/amq/queue/" + t.key
}
