package activemq

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"reflect"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
)

// amqpClient is a connection of go-amqp. Each receiver has a session of its own, because ending that is the only way to
// leave a durable subscription without deleting it.
type amqpClient struct {
	socket      net.Conn
	conn        *amqp.Conn
	session     *amqp.Session
	options     options
	receivers   map[string]*amqpReceiver
	temporaries map[string]*amqp.Sender // the links that keep them
}

type amqpReceiver struct {
	*amqp.Receiver
	session *amqp.Session
	durable bool
}

func connectAMQP(ctx context.Context, addr string, o options) (client, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &amqpClient{
		socket: socket, options: o, receivers: map[string]*amqpReceiver{}, temporaries: map[string]*amqp.Sender{},
	}
	c.conn, err = amqp.NewConn(ctx, socket, &amqp.ConnOptions{ContainerID: o["id"], SASLType: amqp.SASLTypeAnonymous()})
	if err == nil {
		c.session, err = c.conn.NewSession(ctx, nil)
	}
	if err != nil {
		socket.Close()
	}
	return c, condition(err)
}

// condition reduces an error to its AMQP condition.
func condition(err error) error {
	if remote, ok := errors.AsType[*amqp.Error](err); ok {
		return errors.New(string(remote.Condition))
	}
	if err == nil || errors.Is(err, errUnsupported) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return errClosed
}

func (c *amqpClient) do(ctx context.Context, verb string, o options, m *message) error {
	var got *amqp.Message
	if m != nil {
		got = m.native.(*amqp.Message)
	}
	return condition(c.run(ctx, verb, o, got))
}

func (c *amqpClient) run(ctx context.Context, verb string, o options, got *amqp.Message) error {
	r := c.receivers[o["consumer"]]
	switch verb {
	case "close":
		return c.close(ctx)
	case "drop":
		c.socket.Close()
		<-c.conn.Done()
		return nil
	case "send", "reply", "forward":
		return c.send(ctx, verb, o, got)
	case "consume":
		return c.consume(ctx, o)
	case "cancel":
		return r.cancel(ctx)
	case "unsubscribe":
		return errUnsupported
	case "delete":
		if link := c.temporaries[o["to"]]; link != nil {
			return link.Close(ctx)
		}
	case "ack":
		return c.confirmed(ctx, r.AcceptMessage(ctx, got))
	case "reject":
		return c.confirmed(ctx, r.RejectMessage(ctx, got, nil))
	case "release":
		return c.confirmed(ctx, r.ReleaseMessage(ctx, got))
	case "modify":
		outcome := &amqp.ModifyMessageOptions{DeliveryFailed: true, UndeliverableHere: o["undeliverable"] != ""}
		return c.confirmed(ctx, r.ModifyMessage(ctx, got, outcome))
	}
	return errUnsupported
}

// confirmed makes a round trip, so that the server has read an outcome before the next step.
func (c *amqpClient) confirmed(ctx context.Context, err error) error {
	if err != nil {
		return err
	}
	session, err := c.conn.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	return session.Close(ctx)
}

// close ends the links first, because go-amqp does not wait for the server's close.
func (c *amqpClient) close(ctx context.Context) error {
	for _, r := range c.receivers {
		_ = r.cancel(ctx) // it may have ended before
	}
	for _, link := range c.temporaries {
		_ = link.Close(ctx)
	}
	return c.conn.Close()
}

func (r *amqpReceiver) cancel(ctx context.Context) error {
	if !r.durable {
		if err := r.Close(ctx); err != nil {
			return err
		}
	}
	return r.session.Close(ctx)
}

func (c *amqpClient) address(ctx context.Context, to string) (string, error) {
	kind, temporary := strings.CutPrefix(to, "temp-")
	if !temporary {
		return to, nil
	}
	if c.temporaries[to] == nil {
		kind, _, _ = strings.Cut(kind, ":")
		link, err := c.session.NewSender(ctx, "",
			&amqp.SenderOptions{DynamicAddress: true, TargetCapabilities: []string{"temporary-" + kind}})
		if err != nil {
			return "", err
		}
		c.temporaries[to] = link
	}
	return c.temporaries[to].Address(), nil
}

func (c *amqpClient) send(ctx context.Context, verb string, o options, got *amqp.Message) error {
	to, err := c.address(ctx, o["to"])
	if err != nil {
		return err
	}
	if verb == "reply" && got.Properties != nil && got.Properties.ReplyTo != nil {
		to = *got.Properties.ReplyTo
	}
	replyTo, err := c.address(ctx, o["reply"])
	if err != nil {
		return err
	}
	m := amqpMessage(to, replyTo, o)
	if verb == "forward" {
		m.Annotations, m.ApplicationProperties = got.Annotations, got.ApplicationProperties
		m.Value, m.Data = got.Value, got.Data
	}
	link := &amqp.SenderOptions{}
	if o["async"] != "" {
		link.SettlementMode = amqp.SenderSettleModeSettled.Ptr()
	}
	sender, err := c.session.NewSender(ctx, to, link)
	if err != nil {
		return err
	}
	err = sender.Send(ctx, m, nil)
	return cmp.Or(err, sender.Close(ctx))
}

func optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// amqpMessage has the fields that the JMS mapping prescribes, unless it has the option "bare".
func amqpMessage(to, replyTo string, o options) *amqp.Message {
	now := time.Now()
	m := &amqp.Message{
		Header: &amqp.MessageHeader{Durable: o["persistent"] != "false", Priority: uint8(o.number("priority", 4))},
		Properties: &amqp.MessageProperties{
			Subject: optional(o["type"]), GroupID: optional(o["group"]), ReplyTo: optional(replyTo),
		},
		Annotations: amqp.Annotations{}, ApplicationProperties: map[string]any{}, Value: o["body"],
	}
	if o["kind"] == "bytes" {
		m.Value, m.Data = nil, [][]byte{[]byte(o["body"])}
	}
	if o["correlation"] != "" {
		m.Properties.CorrelationID = o["correlation"]
	}
	if o["seq"] != "" {
		m.Properties.GroupSequence = new(uint32(o.number("seq", 0)))
	}
	if o["ttl"] != "" {
		m.Header.TTL = time.Duration(o.number("ttl", 0)) * time.Millisecond
		m.Properties.AbsoluteExpiryTime = new(now.Add(m.Header.TTL))
	}
	if o["delivery-delay"] != "" {
		m.Annotations["x-opt-delivery-delay"] = o.number("delivery-delay", 0)
	}
	for _, p := range o.prefixed("p.") {
		m.ApplicationProperties[p[0]] = typed(p[1])
	}
	if o["bare"] == "" {
		m.Properties.MessageID, m.Properties.To, m.Properties.CreationTime = "ID:"+rand.Text(), &to, &now
		m.Annotations["x-opt-jms-dest"] = destinationKind(to)
		m.Annotations["x-opt-jms-msg-type"] = map[bool]int8{true: 3, false: 5}[m.Data != nil]
		if replyTo != "" {
			m.Annotations["x-opt-jms-reply-to"] = destinationKind(replyTo)
		}
	}
	return m
}

func destinationKind(address string) int8 {
	kind, _, _ := strings.Cut(address, ":")
	return map[string]int8{"topic": 1, "temp-queue": 2, "temp-topic": 3}[kind]
}

func (c *amqpClient) consume(ctx context.Context, o options) error {
	from, err := c.address(ctx, o["to"])
	if err != nil {
		return err
	}
	link := &amqp.ReceiverOptions{Credit: int32(o.number("prefetch", 100)), Name: o["durable"]}
	durable := o["durable"] != ""
	if o["shared"] != "" {
		link.Name, link.SourceCapabilities = o["shared"], []string{"shared", "global"}
		durable = o["volatile"] == ""
	}
	if durable {
		link.SourceDurability, link.SourceExpiryPolicy = amqp.DurabilityUnsettledState, amqp.ExpiryPolicyNever
	}
	if o["browse"] != "" {
		link.SourceDistributionMode = amqp.SourceDistributionModeCopy
	}
	if o["selector"] != "" {
		link.Filters = append(link.Filters, amqp.NewSelectorFilter(o["selector"]))
	}
	if o["nolocal"] != "" {
		link.Filters = append(link.Filters, amqp.NewLinkFilter("no-local", 0x468C00000003, "NoLocalFilter{}"))
	}
	if cmp.Or(c.options["mode"], "auto") == "auto" {
		link.RequestedSenderSettleMode = amqp.SenderSettleModeSettled.Ptr()
	}
	if o["second"] != "" {
		link.SettlementMode = amqp.ReceiverSettleModeSecond.Ptr()
	}
	r := &amqpReceiver{durable: durable}
	r.session, err = c.conn.NewSession(ctx, nil)
	if err == nil {
		r.Receiver, err = r.session.NewReceiver(ctx, from, link)
	}
	if err == nil {
		c.receivers[o["consumer"]] = r
	}
	return c.confirmed(ctx, err)
}

func (c *amqpClient) poll(ctx context.Context, consumer string) (messages []*message, _ error) {
	for {
		brief, cancel := context.WithTimeout(ctx, time.Millisecond)
		m, err := c.receivers[consumer].Receive(brief, nil)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			return messages, nil
		} else if err != nil {
			return messages, condition(err)
		}
		messages = append(messages, &message{fields: amqpFields(m), native: m})
	}
}

func (c *amqpClient) failures(context.Context) []string {
	select {
	case <-c.conn.Done():
		return []string{condition(cmp.Or(c.conn.Err(), errClosed)).Error()}
	default:
		return nil
	}
}

func amqpFields(m *amqp.Message) map[string]string {
	fields := map[string]string{}
	put := func(name string, value any) {
		if v := reflect.ValueOf(value); v.IsValid() && !v.IsZero() {
			fields[name] = fmt.Sprint(reflect.Indirect(v))
		}
	}
	h, p := cmp.Or(m.Header, &amqp.MessageHeader{Priority: 4}), cmp.Or(m.Properties, &amqp.MessageProperties{})
	fields["persistent"], fields["priority"] = fmt.Sprint(h.Durable), fmt.Sprint(h.Priority)
	for name, value := range map[string]any{
		"body": m.Value, "count": h.DeliveryCount + 1, "header-ttl": h.TTL, "first-acquirer": h.FirstAcquirer,
		"id": p.MessageID, "to": p.To, "reply": p.ReplyTo, "correlation": p.CorrelationID, "type": p.Subject,
		"group": p.GroupID, "seq": p.GroupSequence, "content-type": p.ContentType, "sequence": m.Sequence,
		"settled": reflect.ValueOf(m).Elem().FieldByName("settled").Bool(), // go-amqp does not export it
	} {
		put(name, value)
	}
	if m.Data != nil {
		fields["kind"], fields["body"] = "bytes", string(m.GetData())
	}
	for name, at := range map[string]*time.Time{"timestamp": p.CreationTime, "expires": p.AbsoluteExpiryTime} {
		if at != nil {
			fields[name] = fmt.Sprint(at.UnixMilli())
		}
	}
	for name, value := range m.Annotations {
		fields[fmt.Sprint("a.", name)] = fmt.Sprint(value)
	}
	for name, value := range m.ApplicationProperties {
		withType := strings.Replace(fmt.Sprintf("%T:%v", value, value), "int64", "long", 1)
		fields["p."+name] = strings.TrimPrefix(withType, "string:")
	}
	return fields
}
