package sqs

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// fake is a broker with queues that are lists. It knows no locks: a message that was received is gone from the list.
type fake struct {
	api.Broker
	topics map[string]map[string]string // settings
	ready  map[string][]api.Delivery
	held   map[string]api.Delivery // by token
	last   uint64
}

func newFake() *fake {
	return &fake{topics: map[string]map[string]string{}, ready: map[string][]api.Delivery{},
		held: map[string]api.Delivery{}}
}

func (f *fake) Throttled(api.Usage) time.Duration  { return 0 }
func (f *fake) AwaitCurrent(context.Context) error { return nil }
func (f *fake) Busy() (done func())                { return func() {} }

func (f *fake) DescribeQueue(_ context.Context, name string) (api.QueueDescription, error) {
	set, ok := f.topics[name]
	if !ok {
		return api.QueueDescription{}, api.Errorf(api.CodeUnknownTopicOrPartition, "there is no topic %q", name)
	}
	return api.QueueDescription{Name: name, Lock: 30 * time.Second, Retention: 96 * time.Hour,
		Order:      set["queue.order"] != "",
		DeadLetter: set[deadLetterSetting], Deliveries: 3, Notes: set}, nil
}

func (f *fake) CreateTopic(_ context.Context, req api.CreateTopicRequest) (d api.TopicDescription, err error) {
	f.topics[req.Name] = req.Settings
	return d, nil
}

func (f *fake) AlterTopic(_ context.Context, req api.AlterTopicRequest) (d api.TopicDescription, err error) {
	maps.Copy(f.topics[req.Name], req.Set)
	for _, key := range req.Unset {
		delete(f.topics[req.Name], key)
	}
	return d, nil
}

func (f *fake) SendMessages(_ context.Context, queue string, list []api.Message) ([]api.SentMessage, error) {
	for _, m := range list {
		f.last++
		token := append(binary.BigEndian.AppendUint64(nil, f.last), make([]byte, 8)...)
		f.ready[queue] = append(f.ready[queue], api.Delivery{
			Token: token, Count: 1, First: time.UnixMilli(1700000000500),
			Record: record.Record{Offset: record.Offset(f.last), Timestamp: 1700000000000, Key: m.Key, Value: m.Value,
				Headers: m.Headers},
		})
	}
	return make([]api.SentMessage, len(list)), nil
}

func (f *fake) ReceiveMessages(_ context.Context, req api.ReceiveRequest) ([]api.Delivery, error) {
	all := f.ready[req.Queue]
	out := all[:min(req.Max, len(all))]
	f.ready[req.Queue] = all[len(out):]
	for _, d := range out {
		f.held[string(d.Token)] = d
	}
	return out, nil
}

func (f *fake) SettleMessages(_ context.Context, _ api.QueueRef, list []api.Settlement) ([]error, error) {
	errs := make([]error, len(list))
	for i, s := range list {
		if _, ok := f.held[string(s.Token)]; !ok {
			errs[i] = api.Errorf(api.CodeLockLost, "lost")
		}
		if s.Verb == api.SettleAccept {
			delete(f.held, string(s.Token))
		}
	}
	return errs, nil
}

func (f *fake) CountMessages(_ context.Context, q api.QueueRef) (api.QueueCounts, error) {
	return api.QueueCounts{Ready: int64(len(f.ready[q.Queue])), Locked: int64(len(f.held))}, nil
}

// speak starts a server and returns how to ask it: with the text of a JSON request, or without an action with that of
// a Query request. What differs from run to run is left out of answers.
func speak(t *testing.T, f *fake) func(action, body string) (answer string, h http.Header) {
	t.Helper()
	srv := httptest.NewServer(New(api.Open(f), Options{}))
	t.Cleanup(srv.Close)
	random := regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}`)
	return func(action, body string) (string, http.Header) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, srv.URL, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if req.Host = "queues.example"; action != "" {
			req.Header.Set("X-Amz-Target", targetPrefix+action)
		}
		resp, err := srv.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.Status[:3] + " " + random.ReplaceAllString(strings.TrimPrefix(string(b),
			`<?xml version="1.0" encoding="UTF-8"?>`+"\n"), "ID"), resp.Header
	}
}

// TestProtocols asks the same in both protocols. The hashes are those that AWS has for these texts.
func TestProtocols(t *testing.T) {
	const queue = "http://queues.example/000000000000/jobs"
	form := func(pairs ...string) string {
		v := url.Values{}
		for i := 0; i < len(pairs); i += 2 {
			v.Set(pairs[i], pairs[i+1])
		}
		return v.Encode()
	}
	ask := speak(t, newFake())
	for _, c := range []struct{ action, body, want string }{
		{"CreateQueue", `{"QueueName":"jobs","Attributes":{"VisibilityTimeout":"30"},"tags":{"team":"mail"}}`,
			`200 {"QueueUrl":"` + queue + `"}`},
		{"ListQueueTags", `{"QueueUrl":"` + queue + `"}`, `200 {"Tags":{"team":"mail"}}`},
		{
			"SendMessage", `{"QueueUrl":"` + queue + `","MessageBody":"This is a test message",
				"MessageAttributes":{"timestamp":{"DataType":"Number","StringValue":"1493147359900"}}}`,
			`200 {"MessageId":"ID","MD5OfMessageBody":"fafb00f5732ab283681e124bf8747ed1","MD5OfMessageAttributes":"235c5c510d26fb653d073faed50ae77c"}`,
		},
		{
			"", form("Action", "ReceiveMessage", "QueueUrl", queue, "AttributeName.1", "ApproximateReceiveCount",
				"MessageAttributeName.1", "time.*"),
			`200 <ReceiveMessageResponse xmlns="http://queue.amazonaws.com/doc/2012-11-05/"><ReceiveMessageResult><Message>` +
				`<MessageId>ID</MessageId><ReceiptHandle>AAAAAAAAAAEAAAAAAAAAAA</ReceiptHandle><MD5OfBody>fafb00f5732ab283681e124bf8747ed1</MD5OfBody>` +
				`<Body>This is a test message</Body><Attribute><Name>ApproximateReceiveCount</Name><Value>1</Value></Attribute>` +
				`<MD5OfMessageAttributes>235c5c510d26fb653d073faed50ae77c</MD5OfMessageAttributes><MessageAttribute><Name>timestamp</Name>` +
				`<Value><DataType>Number</DataType><StringValue>1493147359900</StringValue></Value></MessageAttribute>` +
				`</Message></ReceiveMessageResult><ResponseMetadata><RequestId>ID</RequestId></ResponseMetadata></ReceiveMessageResponse>`,
		},
		{"DeleteMessage", `{"QueueUrl":"` + queue + `","ReceiptHandle":"AAAAAAAAAAEAAAAAAAAAAA"}`, `200 {}`},
		{
			"", form("Action", "SendMessageBatch", "QueueUrl", queue, "SendMessageBatchRequestEntry.1.Id", "a",
				"SendMessageBatchRequestEntry.1.MessageBody", "1",
				"SendMessageBatchRequestEntry.1.MessageAttribute.1.Name", "raw",
				"SendMessageBatchRequestEntry.1.MessageAttribute.1.Value.DataType", "Binary",
				"SendMessageBatchRequestEntry.1.MessageAttribute.1.Value.BinaryValue", "AP8=", "SendMessageBatchRequestEntry.2.Id",
				"b"),
			`200 <SendMessageBatchResponse xmlns="http://queue.amazonaws.com/doc/2012-11-05/"><SendMessageBatchResult><SendMessageBatchResultEntry>` +
				`<Id>a</Id><MessageId>ID</MessageId><MD5OfMessageBody>c4ca4238a0b923820dcc509a6f75849b</MD5OfMessageBody>` +
				`<MD5OfMessageAttributes>` + md5OfAttributes(values{"raw": {DataType: "Binary", BinaryValue: []byte{0, 255}}}) +
				`</MD5OfMessageAttributes></SendMessageBatchResultEntry>` +
				`<BatchResultErrorEntry><Id>b</Id><SenderFault>true</SenderFault><Code>MissingParameter</Code><Message>The request must contain the parameter MessageBody.</Message>` +
				`</BatchResultErrorEntry></SendMessageBatchResult><ResponseMetadata><RequestId>ID</RequestId></ResponseMetadata></SendMessageBatchResponse>`,
		},
		{"GetQueueAttributes", `{"QueueUrl":"` + queue + `","AttributeNames":["ApproximateNumberOfMessages","QueueArn"]}`,
			`200 {"Attributes":{"ApproximateNumberOfMessages":"1","QueueArn":"arn:aws:sqs:us-east-1:000000000000:jobs"}}`},
		{"ReceiveMessage", `{"QueueUrl":"` + queue + `","MessageAttributeNames":["All"],"VisibilityTimeout":0}`,
			`200 {"Messages":[{"MessageId":"ID","ReceiptHandle":"AAAAAAAAAAIAAAAAAAAAAA","MD5OfBody":"c4ca4238a0b923820dcc509a6f75849b","Body":"1",` +
				`"MD5OfMessageAttributes":"` + md5OfAttributes(values{"raw": {DataType: "Binary", BinaryValue: []byte{0, 255}}}) +
				`",` +
				`"MessageAttributes":{"raw":{"DataType":"Binary","BinaryValue":"AP8="}}}]}`},
		{"ReceiveMessage", `{"QueueUrl":"` + queue + `"}`, `200 {}`},
		{"CreateQueue", `{"QueueName":"jobs.fifo","Attributes":{"FifoQueue":"True"}}`,
			`200 {"QueueUrl":"` + queue + `.fifo"}`},
	} {
		if got, _ := ask(c.action, c.body); got != c.want {
			t.Errorf("%s %s:\nhave %s\nwant %s", c.action, c.body, got, c.want)
		}
	}
}

func TestQueryInJSON(t *testing.T) {
	s := New(api.Open(newFake()), Options{})
	for _, step := range []struct{ query, want string }{
		{"Action=CreateQueue&QueueName=q", `{"CreateQueueResponse":{"CreateQueueResult":{"QueueUrl":"http://`},
		{"Action=ListQueueTags&QueueUrl=q", `{"ListQueueTagsResponse":{"ListQueueTagsResult":{},"ResponseMetadata":{`},
		{"Action=SendMessage&QueueUrl=q&MessageBody=job", `"MD5OfMessageBody":`},
		{"Action=ReceiveMessage&QueueUrl=q&AttributeName.1=ApproximateReceiveCount",
			`{"messages":[{"Attributes":[{"Name":"ApproximateReceiveCount","Value":"1"}],"Body":"job",`},
		{"Action=GetQueueUrl&QueueName=none", `{"Error":{"Code":"AWS.SimpleQueueService.NonExistentQueue",`},
		{"", "<UnknownOperationException/>"},
	} {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?"+step.query, nil), httptest.NewRecorder()
		r.Header.Set("Accept", "application/json")
		if s.ServeHTTP(w, r); !strings.Contains(w.Body.String(), step.want) {
			t.Errorf("%s: got %s, want %s in it", step.query, w.Body, step.want)
		}
	}
}

func TestErrors(t *testing.T) {
	ask := speak(t, newFake())
	ask("CreateQueue", `{"QueueName":"jobs"}`)
	ask("CreateQueue", `{"QueueName":"mails.fifo","Attributes":{"FifoQueue":"true"}}`)
	for _, c := range []struct{ action, body, status, shape, code string }{
		{"SendMessage", `{"QueueUrl":"http://x/0/none","MessageBody":"x"}`, "400", "QueueDoesNotExist",
			"AWS.SimpleQueueService.NonExistentQueue"},
		{"SendMessage", `{"QueueUrl":"jobs"}`, "400", "MissingRequiredParameterException", "MissingParameter"},
		{"SendMessage", `{"QueueUrl":"jobs","MessageBody":"\u0000"}`, "400", "InvalidMessageContents",
			"InvalidMessageContents"},
		{"SendMessage",
			`{"QueueUrl":"jobs","MessageBody":"x","MessageAttributes":{"a":{"DataType":"String","StringValue":""}}}`, "400",
			"InvalidParameterValueException", "InvalidParameterValue"},
		{"SendMessage",
			`{"QueueUrl":"jobs","MessageBody":"x","MessageAttributes":{"AWS.a":{"DataType":"String","StringValue":"a"}}}`, "400",
			"InvalidParameterValueException", "InvalidParameterValue"},
		{"SendMessage", `{"QueueUrl":"jobs","MessageBody":"` + strings.Repeat("x", messageBytesMax+1) + `"}`, "400",
			"InvalidParameterValueException", "InvalidParameterValue"},
		{"SendMessage", `{`, "400", "SerializationException", "MalformedQueryString"},
		{"SendMessageBatch", `{"QueueUrl":"jobs"}`, "400", "EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest"},
		{"DeleteMessageBatch", `{"QueueUrl":"jobs","Entries":[{"Id":"a"},{"Id":"a"}]}`, "400", "BatchEntryIdsNotDistinct",
			"AWS.SimpleQueueService.BatchEntryIdsNotDistinct"},
		{"DeleteMessageBatch", `{"QueueUrl":"jobs","Entries":[{"Id":"a b"}]}`, "400", "InvalidBatchEntryId",
			"AWS.SimpleQueueService.InvalidBatchEntryId"},
		{"DeleteMessage", `{"QueueUrl":"jobs","ReceiptHandle":"garbage"}`, "400", "ReceiptHandleIsInvalid",
			"ReceiptHandleIsInvalid"},
		{"ChangeMessageVisibility", `{"QueueUrl":"jobs","ReceiptHandle":"AAAAAAAAAAkAAAAAAAAAAA","VisibilityTimeout":9}`,
			"400", "InvalidParameterValueException", "InvalidParameterValue"},
		{"ReceiveMessage", `{"QueueUrl":"jobs","MaxNumberOfMessages":11}`, "400", "InvalidParameterValueException",
			"InvalidParameterValue"},
		{"CreateQueue", `{"QueueName":"jobs.fifo"}`, "400", "InvalidParameterValueException", "InvalidParameterValue"},
		{"CreateQueue", `{"QueueName":"jobs","Attributes":{"FifoQueue":"true"}}`, "400", "InvalidParameterValueException",
			"InvalidParameterValue"},
		{"SendMessage", `{"QueueUrl":"jobs","MessageBody":"x","MessageDeduplicationId":"1"}`, "400",
			"InvalidParameterValueException", "InvalidParameterValue"},
		{"CreateQueue", `{"QueueName":"jobs","Attributes":{"VisibilityTimeout":"31"}}`, "400", "QueueNameExists",
			"QueueAlreadyExists"},
		{"CreateQueue", `{"QueueName":"a/b"}`, "400", "InvalidParameterValueException", "InvalidParameterValue"},
		{"SetQueueAttributes", `{"QueueUrl":"jobs","Attributes":{"Policy":"{}"}}`, "400", "InvalidAttributeValue",
			"InvalidAttributeValue"},
		{"SetQueueAttributes", `{"QueueUrl":"jobs","Attributes":{"Colour":"red"}}`, "400", "InvalidAttributeName",
			"InvalidAttributeName"},
		{"SetQueueAttributes",
			`{"QueueUrl":"jobs","Attributes":{"RedrivePolicy":"{\"deadLetterTargetArn\":\"arn:aws:sqs:eu:0:none\",\"maxReceiveCount\":2}"}}`,
			"400", "InvalidParameterValueException", "InvalidParameterValue"},
		{"SendMessageBatch", `{"QueueUrl":"mails.fifo","Entries":[{"Id":"a","MessageBody":"x","MessageGroupId":"g"}]}`, "400",
			"InvalidParameterValueException", "InvalidParameterValue"},
		{"SendMessageBatch", `{"QueueUrl":"mails.fifo","Entries":[{"Id":"a","MessageBody":"x"}]}`, "400",
			"InvalidParameterValueException", "InvalidParameterValue"},
		{"Fly", `{}`, "400", "UnknownOperationException", "InvalidAction"},
	} {
		got, h := ask(c.action, c.body)
		if !strings.HasPrefix(got, c.status+` {"__type":"com.amazonaws.sqs#`+c.shape+`","message":"`) ||
			h.Get("x-amzn-query-error") != c.code+";Sender" {
			t.Errorf("%s %.100s: %.300s, %q", c.action, c.body, got, h.Get("x-amzn-query-error"))
		}
	}
	got, _ := ask("", "Action=DeleteQueue&QueueUrl=none")
	if want := `400 <ErrorResponse xmlns="http://queue.amazonaws.com/doc/2012-11-05/"><Error><Type>Sender</Type><Code>AWS.SimpleQueueService.NonExistentQueue</Code>` +
		`<Message>The specified queue does not exist for this wsdl version.</Message><Detail></Detail></Error><RequestId>ID</RequestId></ErrorResponse>`; got != want {
		t.Errorf("have %s\nwant %s", got, want)
	}
}

// TestVisibilityOfLostMessages: in a batch, SQS has another code for a message that is gone than in a single call.
// Clients ignore entries with that code.
func TestVisibilityOfLostMessages(t *testing.T) {
	ask := speak(t, newFake())
	ask("CreateQueue", `{"QueueName":"jobs"}`)
	got, _ := ask("ChangeMessageVisibilityBatch", `{"QueueUrl":"jobs","Entries":[
		{"Id":"gone","ReceiptHandle":"AAAAAAAAAAkAAAAAAAAAAA","VisibilityTimeout":9},
		{"Id":"long","ReceiptHandle":"AAAAAAAAAAkAAAAAAAAAAA","VisibilityTimeout":99999}]}`)
	for id, code := range map[string]string{"gone": "ReceiptHandleIsInvalid", "long": "InvalidParameterValue"} {
		if !strings.Contains(got, `{"Id":"`+id+`","SenderFault":true,"Code":"`+code+`"`) {
			t.Errorf("want %s for %q: %s", code, id, got)
		}
	}
}

// TestManyElements: a request with very many elements is not decoded. What stands in a string does not count.
func TestManyElements(t *testing.T) {
	ask := speak(t, newFake())
	ask("CreateQueue", `{"QueueName":"jobs"}`)
	many := strings.Repeat("{},", formFieldsMax) + "{}"
	got, _ := ask("SendMessageBatch", `{"QueueUrl":"jobs","Note":"\\","Entries":[`+many+`]}`)
	if !strings.Contains(got, malformed.shape) {
		t.Errorf("as entries: %s", got)
	}
	if got, _ := ask("SendMessage", `{"QueueUrl":"jobs","MessageBody":"\"`+many+`"}`); !strings.HasPrefix(got, "200") {
		t.Errorf("as a message: %s", got)
	}
}

// TestQueueURLs sends Query requests to a queue's own URL.
func TestQueueURLs(t *testing.T) {
	f := newFake()
	f.topics["jobs"] = map[string]string{"queue": "true"}
	s := New(api.Open(f), Options{})
	for _, c := range []struct {
		query  string
		status int
		want   string
	}{
		{"", http.StatusNotFound, "<UnknownOperationException/>"},
		{"?Action=ListQueues", http.StatusBadRequest, "The action ListQueues is not valid for this endpoint."},
		{"?Action=ReceiveMessage", http.StatusOK, "<ReceiveMessageResult/>"},
		{"?Action=SendMessage&MessageBody=x", http.StatusOK, "<MessageId>"},
		{"?Action=ReceiveMessage&AttributeName.1=AWSTraceHeader", http.StatusOK, "<Value>Root=1</Value>"},
	} {
		r := httptest.NewRequest(http.MethodGet, "/000000000000/jobs"+c.query, nil)
		r.Header.Set("X-Amzn-Trace-Id", "Root=1")
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s: %d %s", c.query, w.Code, w.Body)
		}
	}
}

// TestDeadLetterAttributes: a sender cannot say that its message has died before.
func TestDeadLetterAttributes(t *testing.T) {
	dead := "dead"
	v := value{DataType: typeString, StringValue: &dead}
	m, _, _, err := (&call{who: api.Anonymous}).toMessage(&api.QueueDescription{}, &newMessage{MessageBody: "x",
		MessageAttributes: values{"a": v, headerDeadQueue: v, "__dlq.errors.topic": v}})
	if err != nil || len(m.Headers) != 3 || m.Headers[0].Key != headerID || m.Headers[2].Key != "a" {
		t.Errorf("%q, %v", m.Headers, err)
	}
}

// TestGroups: the messages of a group stand next to one another, in their order.
func TestGroups(t *testing.T) {
	var list []api.Delivery
	for i, key := range "abacb" {
		list = append(list, api.Delivery{Record: record.Record{Key: []byte(string(key)), Offset: record.Offset(i)}})
	}
	byGroup(list)
	got := ""
	for _, d := range list {
		got += fmt.Sprint(string(d.Key), d.Offset, " ")
	}
	if got != "a0 a2 b1 b4 c3 " {
		t.Errorf("got %s", got)
	}
}

// TestBrowsers: a page cannot have a developer's browser empty the queues on his machine.
func TestBrowsers(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/?Action=ListQueues", nil)
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	w := httptest.NewRecorder()
	New(api.Open(newFake()), Options{}).ServeHTTP(w, r)
	if w.Code != http.StatusForbidden {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
}

// TestOtherProducers: what Kafka clients have written can be received, too.
func TestOtherProducers(t *testing.T) {
	c := &call{region: "us-east-1"}
	m := c.fromDelivery(&api.Delivery{Token: make([]byte, 16), Partition: 2, Record: record.Record{
		Offset: 7, Key: []byte("ada"), Value: []byte{0xFF},
		Headers: []record.HeaderField{{Key: "trace", Value: []byte("x")}, {Key: "raw", Value: []byte{0}},
			{Key: headerDeadQueue, Value: []byte("jobs")}, {Key: headerDeadCount, Value: []byte("5")},
			{Key: headerDeadSent, Value: []byte("1234")}},
	}, Count: 1}, []string{"All"}, []string{"*"})
	if m.Body != "/w==" || m.MessageId != "00000000-0000-0002-0000-000000000007" || m.Attributes[groupID] != "ada" ||
		m.Attributes[receiveCount] != "6" || m.Attributes[sentAt] != "1234" ||
		m.Attributes[deadSource] != "arn:aws:sqs:us-east-1:000000000000:jobs" || len(m.MessageAttributes) != 3 ||
		*m.MessageAttributes["flotilla-body-encoding"].StringValue != "base64" ||
		*m.MessageAttributes["trace"].StringValue != "x" || m.MessageAttributes["raw"].DataType != "Binary" {
		t.Errorf("%+v", m)
	}
}

func FuzzForm(f *testing.F) {
	f.Add(
		"Entries.1.Id=a&Entries.2.Id=b&SendMessageBatchRequestEntry.1.MessageAttribute.1.Value.BinaryValue=AA==&SendMessageBatchRequestEntry.1.DelaySeconds=1")
	f.Add("Attribute.1.Name=a&Attribute.1=b&Attribute.-1.Name=c&Attribute.Name=d&Attribute.99999999999999999999.Value=e")
	f.Fuzz(func(_ *testing.T, text string) {
		form, err := url.ParseQuery(text)
		if err != nil {
			return
		}
		for _, into := range []any{&sendBatchRequest{}, &createQueueRequest{}, &receiveRequest{}} {
			_ = queryProtocol{form}.decode(into) // it may fail, and must not panic
		}
	})
}
