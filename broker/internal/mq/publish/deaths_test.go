package publish

import (
	"reflect"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func die(m *mq.Message, queue string, reason mq.DeathReason, key string, at int64) *mq.Message {
	q := &mq.Queue{Settings: mq.QueueSettings{DeadLetterExchange: new("dlx"), DeadLetterKey: &key}}
	q.Name.Name = queue
	return deadLetterOf(m, q, reason, time.Unix(at, 0))
}

func TestDeathHeadersOfRetryCycle(t *testing.T) {
	sent := &mq.Message{Exchange: "in", RoutingKey: "work", Properties: mq.Properties{
		Present: mq.HasExpiration, Expiration: "500", Headers: mq.Table{"CC": []any{"cc"}, "BCC": []any{"bcc"}},
	}}
	m := fromClient(sent)
	for at := range int64(2) {
		m = die(die(m, "work", mq.Rejected, "wait", at), "wait", mq.Expired, "work", at)
	}
	want := &mq.Message{Exchange: "dlx", RoutingKey: "work", Properties: mq.Properties{Headers: mq.Table{
		"CC": []any{"cc"},
		"x-death": []any{
			mq.Table{"count": int64(2), "reason": "expired", "queue": "wait", "time": mq.Timestamp(0), "exchange": "dlx",
				"routing-keys": []any{"wait"}},
			mq.Table{"count": int64(2), "reason": "rejected", "queue": "work", "time": mq.Timestamp(0), "exchange": "in",
				"routing-keys": []any{"work", "cc"}, "original-expiration": "500"},
		},
		"x-first-death-exchange": "in", "x-first-death-queue": "work", "x-first-death-reason": "rejected",
		"x-last-death-exchange": "dlx", "x-last-death-queue": "wait", "x-last-death-reason": "expired",
	}}}
	if !reflect.DeepEqual(m, want) || len(sent.Headers) != 2 {
		t.Errorf("got  %+v\nwant %+v\nsent %+v", m, want, sent)
	}
}

func TestCycles(t *testing.T) {
	expired := die(new(mq.Message), "a", mq.Expired, "", 0)
	for name, c := range map[string]struct {
		m    *mq.Message
		want bool
	}{
		"into itself":          {expired, true},
		"through another":      {die(expired, "b", mq.MaxLength, "", 0), true},
		"rejected on the way":  {die(expired, "b", mq.Rejected, "", 0), false},
		"rejected into itself": {die(expired, "a", mq.Rejected, "", 0), false},
		"rejected earlier":     {die(die(expired, "b", mq.Rejected, "", 0), "a", mq.Expired, "", 0), true},
		"republished":          {die(fromClient(expired), "b", mq.Expired, "", 0), false},
	} {
		if got := cycles(c.m, "a"); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestMalformedHistory(t *testing.T) {
	for _, history := range []any{
		"text", []any{}, []any{nil}, []any{mq.Table(nil)}, []any{mq.Table{"queue": []any{}, "reason": mq.Table{}}},
		[]any{mq.Table{"queue": "a", "reason": "expired", "count": "many"}},
	} {
		sent := &mq.Message{Properties: mq.Properties{Headers: mq.Table{mq.DeathHeader: history}}}
		for _, m := range []*mq.Message{sent, fromClient(sent)} {
			if m = die(m, "a", mq.Expired, "", 0); deaths(m)[0].(mq.Table)["count"] != int64(1) || cycles(m, "b") {
				t.Errorf("%v became %v", history, m.Headers)
			}
		}
	}
}
