package sqs

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestPolicy(t *testing.T) {
	const (
		get  = `{"QueueUrl":"jobs","AttributeNames":["Policy"]}`
		add  = "Action=AddPermission&QueueUrl=jobs&Label=b&AWSAccountId.1=1&AWSAccountId.2=2&ActionName.1=SendMessage"
		kept = `{"Statement":[{"Effect":"Allow","Sid":"a"}]}`
	)
	with := func(text string) string {
		return fmt.Sprintf(`{"QueueName":"jobs","QueueUrl":"jobs","Attributes":{"Policy":%q}}`, text)
	}
	allow := func(sid string) string { return with(`{"Statement": {"Sid": "` + sid + `", "Effect": "Allow"}}`) }
	ask := speak(t, newFake())
	for i, c := range []struct{ action, body, want string }{
		{"CreateQueue", allow(strings.Repeat("x", 3000)), "200 "},
		{"SetQueueAttributes", allow("a"), "200 "},
		{"CreateQueue", allow("a"), "200 "},
		{"CreateQueue", allow("b"), "QueueNameExists"},
		{"SetQueueAttributes", with(`{"Statement":[{"Effect":"Allow"},{"Effect":"Deny"}]}`), "must be Allow"},
		{"SetQueueAttributes", with(`{"Statement":{"Effect":["Deny"]}}`), "must be Allow"},
		{"SetQueueAttributes", allow(strings.Repeat("x", policyBytesMax)), "up to 8192 bytes"},
		{"GetQueueAttributes", get, `"` + kept + `"`},
		{"", add, "200 "},
		{"", add, "Already exists"},
		{"RemovePermission", `{"QueueUrl":"jobs","Label":"a"}`, "200 "},
		{"RemovePermission", `{"QueueUrl":"jobs","Label":"a"}`, "can't find label"},
		{"GetQueueAttributes", get, `[{"Action":"SQS:SendMessage","Effect":"Allow",` +
			`"Principal":{"AWS":["arn:aws:iam::1:root","arn:aws:iam::2:root"]},`},
		{"RemovePermission", `{"QueueUrl":"jobs","Label":"b"}`, "200 "},
		{"GetQueueAttributes", get, "200 {}"},
	} {
		if got, _ := ask(c.action, c.body); !strings.Contains(strings.ReplaceAll(got, `\`, ""), c.want) {
			t.Errorf("step %d, %s:\nhave %s\nwant %s", i, c.action, got, c.want)
		}
	}
}

// FuzzPolicy: a policy that is accepted fits into notes, and comes back whole.
func FuzzPolicy(f *testing.F) {
	f.Add(`{"Statement":[null]}`)
	f.Add(`{"Statement":{"Effect":"Allow","Sid":"` + strings.Repeat("€", 2716) + `"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		notes := map[string]string{}
		if _, err := policySettings(text, notes); err != nil {
			return
		}
		for key, note := range notes {
			if len(note) > api.NoteBytesMax || !utf8.ValidString(note) {
				t.Errorf("%s is %q", key, note)
			}
		}
		if got := policyOf(&api.QueueDescription{Notes: notes}); !sameAttribute(queuePolicy, got, text) {
			t.Errorf("got %s", got)
		}
	})
}
