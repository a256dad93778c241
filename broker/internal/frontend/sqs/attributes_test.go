package sqs

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

// TestEncryption: a queue is called encrypted only while the operator says that the disks are.
func TestEncryption(t *testing.T) {
	const (
		get = "GetQueueAttributes&AttributeName.1=SqsManagedSseEnabled"
		set = "SetQueueAttributes&Attribute.1.Name=SqsManagedSseEnabled&Attribute.1.Value="
		ok  = "<SetQueueAttributesResult/>"
	)
	f := newFake()
	f.topics["jobs"] = map[string]string{}
	for i, c := range []struct {
		encrypted    bool
		action, want string
	}{
		{false, get, ">false<"},
		{false, set + "true", "InvalidAttributeValue"},
		{true, get, ">true<"},
		{true, set + "false", ok},
		{true, get, ">false<"},
		{true, set + "True", ok},
		{true, get, ">true<"},
		{false, get, ">false<"},
		{true, "SetQueueAttributes&Attribute.1.Name=KmsMasterKeyId&Attribute.1.Value=k", "InvalidAttributeValue"},
	} {
		w := httptest.NewRecorder()
		New(api.Open(f), Options{DisksEncrypted: c.encrypted}).
			ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/?QueueUrl=jobs&Action="+c.action, nil))
		if !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("step %d: have %s, want %s", i, w.Body, c.want)
		}
	}
}

// TestRetentionPeriod: a queue drops messages only if a client has created it with a period, or has changed the period.
func TestRetentionPeriod(t *testing.T) {
	f := newFake()
	ask := speak(t, f)
	for _, c := range []struct{ action, queue, attributes, want string }{
		{"CreateQueue", "old", ``, ""},
		{"CreateQueue", "old", `"MessageRetentionPeriod":"345600"`, ""},
		{"SetQueueAttributes", "old", `"MessageRetentionPeriod":"345600"`, ""},
		{"SetQueueAttributes", "old", `"MessageRetentionPeriod":"60"`, "60"},
		{"SetQueueAttributes", "old", `"DelaySeconds":"1"`, "60"},
		{"CreateQueue", "old", `"MessageRetentionPeriod":"60"`, "60"},
		{"CreateQueue", "new", `"MessageRetentionPeriod":"345600"`, "345600"},
	} {
		got, _ := ask(c.action, `{"QueueName":"`+c.queue+`","QueueUrl":"`+c.queue+`","Attributes":{`+c.attributes+`}}`)
		if after := f.topics[c.queue][api.SQSDropAfter]; !strings.HasPrefix(got, "200 ") || after != c.want {
			t.Errorf("%v: %s; drops after %q", c, got, after)
		}
	}
}
