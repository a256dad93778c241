package matrix

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
)

// lookUp asks for the queue's URL, as applications do.
func (q sqsQueue) lookUp(s *session) error {
	out, err := q.GetQueueUrl(s.ctx, &sqs.GetQueueUrlInput{QueueName: q.name})
	if err == nil {
		*q.url = *out.QueueUrl
	}
	return err
}

func sqsWriter(s *session) (writeFunc, error) {
	q := s.sqs(crossingTopic)
	return func(m message) error {
		in := &sqs.SendMessageInput{QueueUrl: q.url, MessageBody: &m.body, MessageGroupId: new(m.fields[key]),
			MessageAttributes: map[string]types.MessageAttributeValue{}}
		for name, value := range m.headers(key) {
			in.MessageAttributes[name] = types.MessageAttributeValue{DataType: new("String"), StringValue: &value}
		}
		_, err := q.SendMessage(s.ctx, in)
		return err
	}, q.lookUp(s)
}

func sqsReader(s *session) (readFunc, error) {
	q := s.sqs("for-sqs")
	// A message can have ten attributes. The key is its group, so that leaves room for all others.
	names := []string{"flotilla-body-encoding"}
	for _, f := range fields[1:] {
		names = append(names, string(f.field))
	}
	return func() (list []message, _ error) {
		out, err := q.ReceiveMessage(s.ctx, &sqs.ReceiveMessageInput{QueueUrl: q.url, MaxNumberOfMessages: 10,
			WaitTimeSeconds: 1, VisibilityTimeout: 600, MessageAttributeNames: names,
			MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameAll}})
		if err != nil {
			return nil, err
		}
		for _, m := range out.Messages {
			body, headers := []byte(*m.Body), map[string]string{}
			for name, value := range m.MessageAttributes {
				headers[name] = aws.ToString(value.StringValue)
			}
			if headers["flotilla-body-encoding"] == "base64" {
				if body, err = base64.StdEncoding.DecodeString(*m.Body); err != nil {
					return nil, err
				}
			}
			list = append(list, received(string(body), headers, map[field]string{key: m.Attributes["MessageGroupId"]}))
		}
		return list, nil
	}, q.lookUp(s)
}

func table(headers map[string]string) map[string]any {
	t := map[string]any{}
	for name, value := range headers {
		t[name] = value
	}
	return t
}

func texts(t map[string]any) map[string]string {
	headers := map[string]string{}
	for name, value := range t {
		headers[name] = fmt.Sprint(value)
	}
	return headers
}

func amqp091Writer(s *session) (writeFunc, error) {
	ch, err := s.amqp091("/")
	if err != nil {
		return nil, err
	}
	return func(m message) error {
		confirm, err := ch.PublishWithDeferredConfirm("amq.fanout", m.fields[routingKey], false, false, amqp.Publishing{
			Body: []byte(m.body), ContentType: m.fields[contentType], CorrelationId: m.fields[correlationID],
			ReplyTo: m.fields[replyTo], MessageId: m.fields[messageID], Type: m.fields[messageType],
			Expiration: fmt.Sprint(time.Until(m.expires()).Milliseconds()),
			Headers:    table(m.headers(routingKey, contentType, correlationID, replyTo, messageID, messageType, expiry)),
		})
		if err != nil {
			return err
		}
		if stored, err := confirm.WaitContext(s.ctx); !stored {
			return errors.Join(errors.New("the message was not confirmed"), err)
		}
		return nil
	}, errors.Join(ch.Confirm(false), ch.QueueBind(crossingTopic, "", "amq.fanout", false, nil))
}

func amqp091Reader(s *session) (readFunc, error) {
	ch, err := s.amqp091("/")
	if err != nil {
		return nil, err
	}
	_, err = ch.QueueDeclare("for-amqp091", true, false, false, false, amqp.Table{"x-source-topic": crossingTopic})
	if err != nil {
		return nil, err
	}
	return consume091(s, ch, "for-amqp091", nil)
}

func streamReader(s *session) (readFunc, error) {
	ch, err := s.amqp091("/")
	if err != nil {
		return nil, err
	}
	return consume091(s, ch, crossingTopic, amqp.Table{"x-stream-offset": "first"})
}

func consume091(s *session, ch *amqp.Channel, queue string, arguments amqp.Table) (readFunc, error) {
	if err := ch.Qos(5, 0, false); err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, arguments)
	return func() ([]message, error) {
		d, err := next(s.ctx, deliveries)
		if err != nil {
			return nil, err
		}
		ttl, _ := strconv.Atoi(d.Expiration)
		m := received(string(d.Body), texts(d.Headers), map[field]string{
			contentType: d.ContentType, correlationID: d.CorrelationId, replyTo: d.ReplyTo, messageID: d.MessageId,
			messageType: d.Type, routingKey: d.RoutingKey,
			expiry: unixMs(time.Now().Add(time.Duration(ttl) * time.Millisecond)),
		})
		return []message{m}, d.Ack(false)
	}, err
}

func amqp10Writer(s *session) (writeFunc, error) {
	links, err := s.amqp10(unique())
	if err != nil {
		return nil, err
	}
	link, err := links.NewSender(s.ctx, "queue://"+crossingTopic, nil)
	return func(m message) error {
		return link.Send(s.ctx, &amqp10.Message{
			Header: &amqp10.MessageHeader{Durable: true}, Data: [][]byte{[]byte(m.body)},
			Properties: &amqp10.MessageProperties{ContentType: new(m.fields[contentType]),
				CorrelationID: m.fields[correlationID], ReplyTo: new(m.fields[replyTo]), MessageID: m.fields[messageID],
				Subject: new(m.fields[messageType]), AbsoluteExpiryTime: new(m.expires())},
			ApplicationProperties: table(m.headers(contentType, correlationID, replyTo, messageID, messageType, expiry)),
		}, nil)
	}, err
}

func amqp10Reader(s *session) (readFunc, error) {
	links, err := s.amqp10(unique())
	if err != nil {
		return nil, err
	}
	link, err := links.NewReceiver(s.ctx, "queue://for-amqp10", &amqp10.ReceiverOptions{Credit: 5})
	return func() ([]message, error) {
		d, err := link.Receive(s.ctx, nil)
		if err != nil {
			return nil, err
		}
		body, p := string(d.GetData()), d.Properties
		if text, ok := d.Value.(string); ok {
			body = text
		}
		m := received(body, texts(d.ApplicationProperties), map[field]string{
			contentType: aws.ToString(p.ContentType), correlationID: fmt.Sprint(p.CorrelationID),
			replyTo: destinationName(aws.ToString(p.ReplyTo)), messageID: fmt.Sprint(p.MessageID),
			messageType: aws.ToString(p.Subject), expiry: unixMs(aws.ToTime(p.AbsoluteExpiryTime)),
		})
		return []message{m}, link.AcceptMessage(s.ctx, d)
	}, err
}

// destinationName removes the kind from a JMS address. The response topic of an MQTT message is a topic.
func destinationName(address string) string { return address[strings.LastIndex(address, "/")+1:] }

// stompNames has the names of STOMP's own headers.
var stompNames = map[field]string{
	correlationID: "correlation-id", replyTo: "reply-to", messageID: "message-id", messageType: "type", expiry: "expires",
}

func stompName(f field) string {
	if name, ok := stompNames[f]; ok {
		return name
	}
	return string(f)
}

func stompWriter(s *session) (writeFunc, error) {
	c, err := s.stomp(unique())
	return func(m message) error {
		frame := fmt.Sprintf("SEND\npersistent:true\ndestination:/queue/%s\ncontent-length:%d\n", crossingTopic, len(m.body))
		for f, value := range m.fields {
			if f == replyTo {
				value = "/queue/" + value
			}
			frame += stompName(f) + ":" + value + "\n"
		}
		return c.Request(frame + "\n" + m.body)
	}, err
}

func stompReader(s *session) (readFunc, error) {
	c, err := s.stomp(unique())
	if err != nil {
		return nil, err
	}
	return func() ([]message, error) {
		d, err := c.Receive()
		m := message{d.Body, map[field]string{}}
		for _, f := range fields {
			m.fields[f.field] = strings.ReplaceAll(d.Header(stompName(f.field)), `\c`, ":")
		}
		m.fields[replyTo] = destinationName(m.fields[replyTo])
		return []message{m}, err
	}, c.Request("SUBSCRIBE\nid:s\nack:auto\ndestination:/queue/for-stomp\n\n")
}

func openWireWriter(s *session) (writeFunc, error) {
	c, err := s.openWire("")
	return func(m message) error {
		send := openwire.SendMessage(openwire.Queue(crossingTopic), openwire.Message{
			Body: m.body, CorrelationID: m.fields[correlationID], ReplyTo: m.fields[replyTo], Type: m.fields[messageType],
			Expiration: m.expires().UnixMilli(), Properties: m.headers(correlationID, replyTo, messageType, expiry),
		})
		return c.Call(openwire.Begin(), send, openwire.Commit())
	}, err
}

func openWireReader(s *session) (readFunc, error) {
	c, err := s.openWire("")
	if err != nil {
		return nil, err
	}
	return func() ([]message, error) {
		d, err := c.Receive()
		if err != nil {
			return nil, err
		}
		m := received(d.Body, d.Properties, map[field]string{correlationID: d.CorrelationID, replyTo: d.ReplyTo,
			messageID: d.ID, messageType: d.Type, expiry: fmt.Sprint(d.Expiration)})
		return []message{m}, c.Call(openwire.Begin(), openwire.Acknowledge(d), openwire.Commit())
	}, c.Call(openwire.Subscribe(openwire.Queue("for-openwire"), ""))
}
