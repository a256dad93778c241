package mqadmin

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

const (
	// importedMax is the most messages in one call of ImportMessages.
	importedMax = 1000
	// propertiesMax is the size of the largest content header that the AMQP listener accepts.
	propertiesMax = 128 << 10
)

// ImportedMessage is a message as an AMQP 0-9-1 consumer has received it from another broker.
type ImportedMessage struct {
	Exchange, RoutingKey string
	// Properties has the property flags and the property list of the content header.
	Properties []byte
	Body       []byte
}

func (in ImportedMessage) decode() (*mq.Message, error) {
	if len(in.Exchange) > mq.MaxName || len(in.RoutingKey) > mq.MaxName || len(in.Properties) > propertiesMax {
		return nil, mq.Refuse(mq.PreconditionFailed,
			"an exchange and a routing key may have %d bytes each, and properties %d", mq.MaxName, propertiesMax)
	}
	m := &mq.Message{Exchange: in.Exchange, RoutingKey: in.RoutingKey, Body: in.Body}
	if len(in.Properties) == 0 {
		return m, nil
	}
	r := mq.Reader{Rest: in.Properties}
	m.Properties = r.Properties()
	if r.Err != nil {
		return nil, mq.Refuse(mq.PreconditionFailed, "invalid properties: %v", r.Err)
	}
	if len(r.Rest) > 0 {
		return nil, mq.Refuse(mq.PreconditionFailed, "invalid properties: %d bytes follow them", len(r.Rest))
	}
	return m, nil
}

// ImportMessages stores messages in one durable queue, in order, without routing them. It stops at the first one that
// it finds refused, and reports for each whether it is stored. It returns a refusal only if none is stored, so a caller
// that sends the others again learns the reason. Without messages, it only checks the queue.
func (a Admin) ImportMessages(ctx context.Context, queue mq.Name, messages []ImportedMessage) ([]bool, error) {
	if len(messages) > importedMax {
		return nil, mq.Refuse(mq.PreconditionFailed, "one call may import %d messages", importedMax)
	}
	target, err := a.findImportTarget(ctx, queue)
	if err != nil {
		return nil, err
	}
	p := &importPublisher{outcomes: make(chan importOutcome, len(messages)), stored: make([]bool, len(messages))}
	var refused error
	for i := 0; i < len(messages) && refused == nil && p.failure == nil; i++ {
		refused = target.admit(len(messages[i].Body))
		if refused == nil {
			refused = p.publish(ctx, a.Broker, queue, i, messages[i])
		}
		if refused == nil && target.rejects() { // no message may overtake one that the queue rejects
			refused = p.await(ctx)
		}
	}
	if err := p.await(ctx); err != nil {
		return nil, err
	}
	if p.unknown != nil {
		return nil, api.Errorf(api.CodeRequestTimedOut, "some messages may be stored: %v", p.unknown)
	}
	if slices.Contains(p.stored, true) {
		return p.stored, nil
	}
	return p.stored, cmp.Or(p.failure, refused)
}

// importTarget is a queue, with the counts that it will have once the admitted messages are stored.
type importTarget struct{ mq.QueueStatus }

func (a Admin) findImportTarget(ctx context.Context, queue mq.Name) (*importTarget, error) {
	if queue.VHost == "" || queue.Name == "" {
		return nil, mq.Refuse(mq.PreconditionFailed, "name a virtual host and a queue")
	}
	found, err := Retry(ctx, a, mq.OpDeclareQueue, mq.Topology.DeclareQueue,
		mq.DeclareQueue{QueueDefinition: mq.QueueDefinition{Name: queue}, Passive: true})
	switch {
	case mq.RefusalOf(err) == mq.NotFound:
		return nil, errNoImportTarget(queue)
	case err != nil:
		return nil, err
	case found.Topic == "":
		return nil, mq.Refuse(mq.PreconditionFailed, "the queue %.255q is not durable", queue.Name)
	case found.Subscription != "":
		return nil, mq.Refuse(mq.PreconditionFailed, "the queue %.255q is a subscription", queue.Name)
	case found.Down:
		return nil, api.Errorf(api.CodeLeaderNotAvailable, "the queue %.255q is not available", queue.Name)
	case found.Settings.MaxBytes == mq.Unlimited:
		return &importTarget{found}, nil
	}
	measured, err := a.Queues(ctx, mq.Scope{VHost: queue.VHost, Queue: queue.Name}) // a declaration counts no bytes
	if len(measured) > 0 {
		found.Statistics = measured[0].Statistics
	}
	return &importTarget{found}, err
}

func (t *importTarget) limited() bool {
	return !t.Stream && (t.Settings.MaxLength >= 0 || t.Settings.MaxBytes >= 0)
}

// rejects reports whether the queue rejects messages at a length limit.
func (t *importTarget) rejects() bool { return t.limited() && t.Settings.Overflow != mq.DropHead }

// admit refuses a message for which the queue would discard an older one.
func (t *importTarget) admit(bodyBytes int) error {
	t.Ready++
	t.Statistics.ReadyBytes += int64(bodyBytes)
	s := &t.Settings
	beyond := s.MaxLength >= 0 && t.Ready > s.MaxLength || s.MaxBytes >= 0 && t.Statistics.ReadyBytes > s.MaxBytes
	if beyond && t.limited() && !t.rejects() {
		return mq.Refuse(mq.Full, "the queue %.255q is at its length limit, and would discard a message", t.Name.Name)
	}
	return nil
}

func errNoImportTarget(queue mq.Name) error {
	return api.Errorf(api.CodeUnknownTopicOrPartition, "no queue %.255q in the virtual host %.255q",
		queue.Name, queue.VHost)
}

type importOutcome struct {
	index uint64
	err   error
}

// importPublisher is the mq.Publisher of one call of ImportMessages. Other goroutines use only its channel.
type importPublisher struct {
	outcomes chan importOutcome // has room for all messages
	pending  int
	stored   []bool
	failure  error // of the first outcome that has one
	unknown  error // of the first message that may be stored in spite of it
}

func (p *importPublisher) Stored(index uint64, err error) { p.outcomes <- importOutcome{index, err} }

func (*importPublisher) Blocked(string) {}

// publish starts to store a message, and takes note of the outcomes that have arrived.
func (p *importPublisher) publish(ctx context.Context, b api.Broker, to mq.Name, index int, in ImportedMessage) error {
	m, err := in.decode()
	if err != nil {
		return err
	}
	queues, err := ops.Invoke(ctx, b, mq.OpPublish, mq.Publishing.Publish,
		mq.Publish{VHost: to.VHost, Queue: to.Name, Imported: true, Message: m, Publisher: p, Sequence: uint64(index)})
	if err != nil {
		return err
	}
	if queues == 0 {
		return errNoImportTarget(to)
	}
	p.pending++
	for len(p.outcomes) > 0 {
		p.note(<-p.outcomes)
	}
	return nil
}

func (p *importPublisher) note(o importOutcome) {
	p.pending--
	p.stored[o.index] = o.err == nil
	p.failure = cmp.Or(p.failure, o.err)
	if o.err != nil && mq.RefusalOf(o.err) == 0 && api.CodeOf(o.err).Retriable() {
		p.unknown = cmp.Or(p.unknown, o.err)
	}
}

func (p *importPublisher) await(ctx context.Context) error {
	for p.pending > 0 {
		select {
		case o := <-p.outcomes:
			p.note(o)
		case <-ctx.Done():
			return api.Errorf(api.CodeRequestTimedOut, "the messages were not confirmed in time, and may still be stored")
		}
	}
	return nil
}
