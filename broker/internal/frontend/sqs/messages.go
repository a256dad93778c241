package sqs

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// batchMax is the most messages of a request.
const batchMax = 10

type newMessage struct {
	MessageBody             string
	DelaySeconds            *int
	MessageAttributes       values `query:"MessageAttribute"`
	MessageSystemAttributes values `query:"MessageSystemAttribute"`
	MessageDeduplicationId  *string
	MessageGroupId          *string
}

type sendRequest struct {
	QueueUrl string
	newMessage
}

type sent struct {
	MessageId                    string
	MD5OfMessageBody             string
	MD5OfMessageAttributes       string `json:",omitempty" xml:",omitempty"`
	MD5OfMessageSystemAttributes string `json:",omitempty" xml:",omitempty"`
	SequenceNumber               string `json:",omitempty" xml:",omitempty"` // of FIFO queues
}

func toSent(id messageID, m *newMessage) sent {
	return sent{
		MessageId: id.String(), MD5OfMessageBody: md5Hex([]byte(m.MessageBody)),
		MD5OfMessageAttributes:       md5OfAttributes(m.MessageAttributes),
		MD5OfMessageSystemAttributes: md5OfAttributes(m.MessageSystemAttributes),
	}
}

func (c *call) sendMessage(ctx context.Context, req *sendRequest) (*sent, error) {
	q, err := c.destination(ctx, req.QueueUrl)
	if err != nil {
		return nil, err
	}
	m, id, size, err := c.toMessage(&q, &req.newMessage)
	if err == nil {
		err = checkSize(&q, size)
	}
	if err != nil {
		return nil, err
	}
	outcomes, err := c.SendMessages(ctx, q.Name, []api.Message{m})
	if err == nil {
		err = outcomes[0].Err
	}
	out := toSent(id, &req.newMessage)
	if err == nil && q.Order {
		out.SequenceNumber = sequence(outcomes[0].Offset)
	}
	return &out, err
}

func checkSize(q *api.QueueDescription, size int) error {
	size0 := numbers[maxMessageSize]
	if most := size0.value(q); size > most {
		return invalidParameter.errorf("One or more parameters are invalid. Reason: Message must be shorter than %d bytes.",
			most)
	}
	return nil
}

// batchEntry is what tells the messages of a batch apart.
type batchEntry struct{ Id string }

func (e batchEntry) id() string { return e.Id }

// failed is a message of a batch with which something was wrong.
type failed struct {
	Id          string
	SenderFault bool
	Code        string
	Message     string
}

func toFailed(id string, err error) failed {
	f := toFault(err)
	return failed{id, f.bySender(), f.code, f.message}
}

var validBatchID = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,80}$`)

func checkBatch[E interface{ id() string }](entries []E, parameter string) error {
	switch n := len(entries); {
	case n == 0:
		return emptyBatch.errorf("There should be at least one %s in the request.", parameter)
	case n > batchMax:
		return tooManyEntries.errorf("Maximum number of entries per request are %d. You have sent %d.", batchMax, n)
	}
	seen := map[string]bool{}
	for _, e := range entries {
		if !validBatchID.MatchString(e.id()) {
			return invalidBatchID.errorf("A batch entry id can only contain alphanumeric characters, hyphens and underscores. " +
				"It can be at most 80 letters long.")
		}
		if seen[e.id()] {
			return batchIDsNotDistinct.errorf("Id %s repeated.", e.id())
		}
		seen[e.id()] = true
	}
	return nil
}

type sendEntry struct {
	batchEntry
	newMessage
}

type sendBatchRequest struct {
	QueueUrl string
	Entries  []sendEntry `query:"SendMessageBatchRequestEntry"`
}

type sentEntry struct {
	Id string
	sent
}

type sendBatchResult struct {
	Successful []sentEntry `xml:"SendMessageBatchResultEntry"`
	Failed     []failed    `json:",omitempty" xml:"BatchResultErrorEntry"`
}

func (c *call) sendMessageBatch(ctx context.Context, req *sendBatchRequest) (*sendBatchResult, error) {
	q, err := c.destination(ctx, req.QueueUrl)
	if err == nil {
		err = checkBatch(req.Entries, "SendMessageBatchRequestEntry")
	}
	for i := range req.Entries {
		if err == nil && q.Order {
			err = req.Entries[i].hasFIFO(&q)
		}
	}
	if missingParameter.is(err) { // in a batch, SQS says so
		err = invalidParameter.errorf("%v", err)
	}
	if err != nil {
		return nil, err
	}
	out := &sendBatchResult{Successful: []sentEntry{}}
	var messages []api.Message
	var good []sentEntry
	total := 0
	for i := range req.Entries {
		e := &req.Entries[i]
		m, id, size, err := c.toMessage(&q, &e.newMessage)
		if total += size; err == nil {
			err = checkSize(&q, size)
		}
		if err != nil {
			out.Failed = append(out.Failed, toFailed(e.Id, err))
			continue
		}
		messages, good = append(messages, m), append(good, sentEntry{e.Id, toSent(id, &e.newMessage)})
	}
	if total > messageBytesMax {
		return nil, batchTooLong.errorf("Batch requests cannot be longer than %d bytes. You have sent %d bytes.",
			messageBytesMax, total)
	}
	if len(messages) == 0 {
		return out, nil
	}
	outcomes, err := c.SendMessages(ctx, q.Name, messages)
	if err != nil {
		return nil, err
	}
	for i, o := range outcomes {
		if o.Err != nil {
			out.Failed = append(out.Failed, toFailed(good[i].Id, o.Err))
			continue
		}
		if q.Order {
			good[i].SequenceNumber = sequence(o.Offset)
		}
		out.Successful = append(out.Successful, good[i])
	}
	return out, nil
}

type receiveRequest struct {
	QueueUrl                    string
	AttributeNames              []string `query:"AttributeName"`
	MessageSystemAttributeNames []string `query:"MessageSystemAttributeName"`
	MessageAttributeNames       []string `query:"MessageAttributeName"`
	MaxNumberOfMessages         *int
	VisibilityTimeout           *int
	WaitTimeSeconds             *int
}

type receiveResult struct {
	Messages []message `json:",omitempty" xml:"Message"`
}

func (c *call) receiveMessage(ctx context.Context, req *receiveRequest) (*receiveResult, error) {
	q, err := c.queue(ctx, req.QueueUrl)
	if err != nil {
		return nil, err
	}
	attribute := numbers[receiveWait]
	most, wait := 1, attribute.value(&q)
	if req.MaxNumberOfMessages != nil {
		if most = *req.MaxNumberOfMessages; most < 1 || most > batchMax {
			return nil, invalidValue(most, "MaxNumberOfMessages", "Must be between 1 and 10, if provided.")
		}
	}
	if req.WaitTimeSeconds != nil {
		if wait = *req.WaitTimeSeconds; wait < 0 || wait > attribute.most {
			return nil, invalidValue(wait, "WaitTimeSeconds", "Must be >= 0 and <= 20, if provided.")
		}
	}
	get := api.ReceiveRequest{QueueRef: q.Ref(), Subscribed: q.Topic != "", Max: most,
		Wait: time.Duration(wait) * time.Second}
	get.Sweep = q.DeadLetter != "" && wait == 0 // in SQS it is a receive that moves dead letters
	if req.VisibilityTimeout != nil {
		if get.Lock, err = toLock(*req.VisibilityTimeout); err != nil {
			return nil, err
		}
	}
	deliveries, err := c.ReceiveMessages(ctx, get)
	if err != nil {
		return nil, err
	}
	if q.Order {
		byGroup(deliveries)
	}
	out := &receiveResult{}
	for i := range deliveries {
		out.Messages = append(out.Messages,
			c.fromDelivery(&deliveries[i], append(req.AttributeNames, req.MessageSystemAttributeNames...),
				req.MessageAttributeNames))
	}
	return out, nil
}

// toLock makes a lock of a visibility timeout in seconds. The shortest lock stands for none.
func toLock(seconds int) (time.Duration, error) {
	if most := numbers[visibilityTimeout].most; seconds < 0 || seconds > most {
		return 0, invalidValue(seconds, visibilityTimeout, "Must be between 0 and 43200, if provided.")
	}
	return max(time.Duration(seconds)*time.Second, time.Millisecond), nil
}

// settle says what became of messages. The errors are in the order of the settlements.
func (c *call) settle(ctx context.Context, queue api.QueueRef, list []api.Settlement) ([]error, error) {
	if len(list) == 0 {
		return nil, nil
	}
	errs, err := c.SettleMessages(ctx, queue, list)
	for i := range errs {
		if api.CodeOf(errs[i]) == api.CodeUnknownTopicOrPartition { // the token names a partition that there is not
			errs[i] = invalidReceipt.errorf("The input receipt handle is not a valid receipt handle.")
		}
	}
	return errs, err
}

type receiptEntry struct {
	batchEntry
	ReceiptHandle string
}

type deleteRequest struct{ QueueUrl, ReceiptHandle string }

func (c *call) deleteMessage(ctx context.Context, req *deleteRequest) (empty, error) {
	failed, err := c.deleteAll(ctx, req.QueueUrl, []receiptEntry{{ReceiptHandle: req.ReceiptHandle}})
	return empty{}, cmp.Or(err, failed[0])
}

// deleteAll accepts messages. Those that are deleted already, or somebody else's by now, count as deleted, as they do
// for SQS. In a FIFO queue, the client must still have those that are not deleted.
func (c *call) deleteAll(ctx context.Context, url string, entries []receiptEntry) ([]error, error) {
	return c.settleAll(ctx, url, len(entries), func(i int) (api.Settlement, error) {
		token, err := fromReceipt(entries[i].ReceiptHandle)
		return api.Settlement{Token: token, Verb: api.SettleAccept}, err
	}, func(i int, fifo bool) error {
		if fifo {
			return invalidValue(clip(entries[i].ReceiptHandle), "ReceiptHandle", "The receipt handle has expired.")
		}
		return nil
	})
}

// settleAll makes the settlements of a request, and returns an error or nil for each. lost is what those come to whose
// message is no longer the client's.
func (c *call) settleAll(ctx context.Context, url string, n int, settlement func(i int) (api.Settlement, error),
	lost func(i int, fifo bool) error) ([]error, error) {
	errs := make([]error, n)
	q, err := c.queue(ctx, url)
	if err != nil {
		return errs, err
	}
	var list []api.Settlement
	var places []int
	for i := range n {
		s, err := settlement(i)
		s.Strict, s.Again = q.Order && s.Verb == api.SettleAccept, true // SDKs ask again if an answer is lost
		if errs[i] = err; err == nil {
			list, places = append(list, s), append(places, i)
		}
	}
	outcomes, err := c.settle(ctx, q.Ref(), list)
	if err != nil {
		return errs, err
	}
	for i, outcome := range outcomes {
		if errs[places[i]] = outcome; errors.Is(outcome, &api.Error{Code: api.CodeLockLost}) {
			errs[places[i]] = lost(places[i], q.Order)
		}
	}
	return errs, nil
}

type deleteBatchRequest struct {
	QueueUrl string
	Entries  []receiptEntry `query:"DeleteMessageBatchRequestEntry"`
}

type deleteBatchResult struct {
	Successful []batchEntry `xml:"DeleteMessageBatchResultEntry"`
	Failed     []failed     `json:",omitempty" xml:"BatchResultErrorEntry"`
}

func (c *call) deleteMessageBatch(ctx context.Context, req *deleteBatchRequest) (*deleteBatchResult, error) {
	if err := checkBatch(req.Entries, "DeleteMessageBatchRequestEntry"); err != nil {
		return nil, err
	}
	errs, err := c.deleteAll(ctx, req.QueueUrl, req.Entries)
	good, bad := outcomes(req.Entries, errs)
	return &deleteBatchResult{good, bad}, err
}

func outcomes[E interface{ id() string }](entries []E, errs []error) (good []batchEntry, bad []failed) {
	good = []batchEntry{}
	for i, e := range entries {
		if errs[i] != nil {
			bad = append(bad, toFailed(e.id(), errs[i]))
		} else {
			good = append(good, batchEntry{e.id()})
		}
	}
	return good, bad
}

type visibilityEntry struct {
	receiptEntry
	VisibilityTimeout *int
}

type visibilityRequest struct {
	QueueUrl          string
	ReceiptHandle     string
	VisibilityTimeout *int
}

// notInFlight is what SQS says of a message that is no longer the client's.
const notInFlight = "Message does not exist or is not available for visibility timeout change"

func (c *call) changeVisibility(ctx context.Context, req *visibilityRequest) (empty, error) {
	errs, err := c.changeAll(ctx, req.QueueUrl,
		[]visibilityEntry{{receiptEntry{ReceiptHandle: req.ReceiptHandle}, req.VisibilityTimeout}},
		invalidValue(clip(req.ReceiptHandle), "ReceiptHandle", notInFlight+"."))
	return empty{}, cmp.Or(err, errs[0])
}

// changeAll extends locks. With a timeout of 0, others may have the message at once. lost is the error for a message
// that is no longer the client's: SQS has one code for that in a single call, and another one in a batch.
func (c *call) changeAll(ctx context.Context, url string, entries []visibilityEntry, lost error) ([]error, error) {
	return c.settleAll(ctx, url, len(entries), func(i int) (api.Settlement, error) {
		e := &entries[i]
		token, err := fromReceipt(e.ReceiptHandle)
		if err == nil && e.VisibilityTimeout == nil {
			err = missing(visibilityTimeout)
		}
		if err != nil {
			return api.Settlement{}, err
		}
		if *e.VisibilityTimeout == 0 {
			return api.Settlement{Token: token, Verb: api.SettleRelease}, nil
		}
		lock, err := toLock(*e.VisibilityTimeout)
		return api.Settlement{Token: token, Verb: api.SettleExtend, Lock: lock}, err
	}, func(int, bool) error { return lost })
}

type visibilityBatchRequest struct {
	QueueUrl string
	Entries  []visibilityEntry `query:"ChangeMessageVisibilityBatchRequestEntry"`
}

type visibilityBatchResult struct {
	Successful []batchEntry `xml:"ChangeMessageVisibilityBatchResultEntry"`
	Failed     []failed     `json:",omitempty" xml:"BatchResultErrorEntry"`
}

func (c *call) changeVisibilityBatch(ctx context.Context, req *visibilityBatchRequest) (*visibilityBatchResult, error) {
	if err := checkBatch(req.Entries, "ChangeMessageVisibilityBatchRequestEntry"); err != nil {
		return nil, err
	}
	errs, err := c.changeAll(ctx, req.QueueUrl, req.Entries, invalidReceipt.errorf(notInFlight))
	good, bad := outcomes(req.Entries, errs)
	return &visibilityBatchResult{good, bad}, err
}
