package sqs

import (
	"context"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// queues is what this front end needs of the broker.
type queues interface {
	api.Anywhere
	api.Queues
	CreateTopic(ctx context.Context, req api.CreateTopicRequest) (api.TopicDescription, error)
	AlterTopic(ctx context.Context, req api.AlterTopicRequest) (api.TopicDescription, error)
	AlterGroup(ctx context.Context, req api.AlterGroupRequest) error
	DescribeTopic(ctx context.Context, name string) (api.TopicDescription, error)
	DeleteTopic(ctx context.Context, req api.DeleteTopicRequest) error
	Metadata(topics []string) api.Metadata
	AwaitCurrent(ctx context.Context) error
	Throttled(u api.Usage) time.Duration
	Busy() (done func())
}

// call is one request. The actions are its methods.
type call struct {
	queues
	now    time.Time
	clock  func() time.Time // Options.Now
	who    api.Principal
	base   string // of queue URLs: http://HOST/ACCOUNT/
	region string // of queue ARNs
	path   string // the queue that the request was sent to, if it was sent to one
	trace  string // of AWS X-Ray, for messages that have none of their own
	// invocation is the ID that AWS's SDKs send with all attempts of one call. It may be empty.
	invocation string
	// encrypted is Options.DisksEncrypted.
	encrypted bool
	// background runs f after the request has been answered, until the server stops or the caller's session ends.
	background func(f func(context.Context))
}

// action carries out a request, which decode reads.
type action struct {
	uses api.Usage
	run  func(ctx context.Context, c *call, decode func(into any) error) (any, error)
}

// does makes an action of a method of call.
func does[Request, Result any](uses api.Usage, f func(*call, context.Context, *Request) (Result, error)) action {
	return action{uses, func(ctx context.Context, c *call, decode func(any) error) (any, error) {
		var req Request
		if err := decode(&req); err != nil {
			return nil, err
		}
		return f(c, ctx, &req)
	}}
}

// changes is does for a method that makes a change of what it finds. It begins with current metadata.
func changes[Request, Result any](f func(*call, context.Context, *Request) (Result, error)) action {
	return does(api.UsesTime, func(c *call, ctx context.Context, req *Request) (res Result, err error) {
		if err := c.AwaitCurrent(ctx); err != nil {
			return res, err
		}
		return f(c, ctx, req)
	})
}

// actions is the table of all that SQS has.
var actions = map[string]action{
	"AddPermission":                changes((*call).addPermission),
	"CancelMessageMoveTask":        changes((*call).cancelMove),
	"ChangeMessageVisibility":      does(api.UsesTime, (*call).changeVisibility),
	"ChangeMessageVisibilityBatch": does(api.UsesTime, (*call).changeVisibilityBatch),
	"CreateQueue":                  does(api.UsesMutations, (*call).createQueue),
	"DeleteMessage":                does(api.UsesTime, (*call).deleteMessage),
	"DeleteMessageBatch":           does(api.UsesTime, (*call).deleteMessageBatch),
	"DeleteQueue":                  does(api.UsesMutations, (*call).deleteQueue),
	"GetQueueAttributes":           does(api.UsesTime, (*call).getQueueAttributes),
	"GetQueueUrl":                  does(api.UsesTime, (*call).getQueueURL),
	"ListDeadLetterSourceQueues":   does(api.UsesTime, (*call).listDeadLetterSourceQueues),
	"ListMessageMoveTasks":         does(api.UsesTime, (*call).listMoves),
	"ListQueueTags":                does(api.UsesTime, (*call).listQueueTags),
	"ListQueues":                   does(api.UsesTime, (*call).listQueues),
	"PurgeQueue":                   does(api.UsesTime, (*call).purgeQueue),
	"ReceiveMessage":               does(api.UsesFetch, (*call).receiveMessage),
	"RemovePermission":             changes((*call).removePermission),
	"SendMessage":                  does(api.UsesProduce, (*call).sendMessage),
	"SendMessageBatch":             does(api.UsesProduce, (*call).sendMessageBatch),
	"SetQueueAttributes":           changes((*call).setQueueAttributes),
	"StartMessageMoveTask":         changes((*call).startMove),
	"TagQueue":                     does(api.UsesTime, (*call).tagQueue),
	"UntagQueue":                   does(api.UsesTime, (*call).untagQueue),
}

// empty is the result of actions that have none.
type empty struct{}

// account stands for the owner of all queues in URLs and ARNs.
const account = "000000000000"

func (c *call) url(queue string) string { return c.base + queue }

func (c *call) arn(queue string) string {
	return "arn:aws:sqs:" + c.region + ":" + account + ":" + queue
}

// queueOf finds the queue's name in a queue URL. A request without one is for the queue that it was sent to.
func (c *call) queueOf(url string) (string, error) {
	if url == "" {
		url = c.path
	}
	name := strings.TrimRight(url, "/")
	name = name[strings.LastIndexByte(name, '/')+1:]
	if name == "" {
		return "", missing("QueueUrl")
	}
	return name, nil
}

// queue describes the queue of a URL.
func (c *call) queue(ctx context.Context, url string) (api.QueueDescription, error) {
	name, err := c.queueOf(url)
	if err != nil {
		return api.QueueDescription{}, err
	}
	return c.describe(ctx, name)
}

// describe treats a topic that is no queue as a queue that does not exist.
func (c *call) describe(ctx context.Context, name string) (api.QueueDescription, error) {
	q, err := c.DescribeQueue(ctx, name)
	if api.CodeOf(err) == api.CodeInvalidRequest && c.isDataTopic(name) {
		return q, &plainTopicError{name}
	}
	if api.CodeOf(err) == api.CodeInvalidRequest {
		err = queueDoesNotExist.errorf("The specified queue does not exist: %v", err)
	}
	return q, err
}
