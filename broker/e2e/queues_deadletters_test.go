package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/acl"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// withDeadLetters starts a broker with the queue "jobs", and "dead" for its dead letters, which has these settings.
func withDeadLetters(t *testing.T, settings ...string) *brokertest.Cluster {
	t.Helper()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withSQS(cfg)
		withMetrics(cfg)
	}})
	c.CreateTopic("dead", 1, 1, append(settings, "queue", "true")...)
	c.CreateTopic("jobs", 1, 1, "queue", "true", "queue.dead.letter.topic", "dead")
	return c
}

// TestDeadLetterOfOldMessage: the age of a message does not end its dead letter.
func TestDeadLetterOfOldMessage(t *testing.T) {
	t.Parallel()
	c := withDeadLetters(t, "queue.expire.ms", "3600000")
	ctx, cancel := c.Context()
	defer cancel()
	sent := time.Now().Add(-24 * time.Hour)
	if err := newClient(t, c).Queue("jobs").Send(ctx, &client.Record{Timestamp: sent}); err != nil {
		t.Fatal(err)
	}
	settle(t, c, 1, receive(t, c, 1, 1, brokertest.Patience, 0), api.Settlement{Verb: api.SettleReject})
	got, err := c.Broker(1).ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: api.QueueRef{Queue: "dead"}, Max: 1})
	if err != nil || len(got) != 1 {
		t.Fatalf("%d dead letters, %v", len(got), err)
	}
	if at, _ := got[0].Header("flotilla-dead-sent"); string(at) != fmt.Sprint(sent.UnixMilli()) {
		t.Errorf("it was sent at %d, not at %q", sent.UnixMilli(), at)
	}
}

// TestDeadLetterTooLarge: a message that does not fit, not even compressed, stays until there is room. Others go.
func TestDeadLetterTooLarge(t *testing.T) {
	t.Parallel()
	c := withDeadLetters(t, "max.message.bytes", "1024")
	ctx, cancel := c.Context()
	defer cancel()
	noise := make([]byte, 2000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	c.Produce("jobs", 0, "small", string(noise), string(make([]byte, 2000)))
	got := receive(t, c, 1, 3, brokertest.Patience, time.Hour)
	var list []api.Settlement
	for _, m := range got {
		list = append(list, api.Settlement{Token: m.Token, Verb: api.SettleReject})
	}
	errs, err := c.Broker(1).SettleMessages(ctx, api.QueueRef{Queue: "jobs"}, list)
	if err != nil || len(errs) != 3 || errs[0] != nil || api.CodeOf(errs[1]) != api.CodePolicyViolation || errs[2] != nil {
		t.Fatalf("%v, %v", errs, err)
	}
	if err := newClient(t, c).Queue("dead").Alter(ctx, nil, "max.message.bytes"); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the large message goes, too", func() error {
		errs, err := c.Broker(1).SettleMessages(ctx, api.QueueRef{Queue: "jobs"}, list)
		return errors.Join(append(errs, err)...)
	})
	if dead := c.ReadAll("dead", 0); len(dead) != 3 || string(dead[2].Value) != string(noise) {
		t.Errorf("%d dead letters", len(dead))
	}
}

// TestDeadLetterCircle: subscriptions can pass a dead letter on, but not back.
func TestDeadLetterCircle(t *testing.T) {
	t.Parallel()
	c := withDeadLetters(t)
	id := c.CreateTopic("last", 1, 1, "queue", "true").GetTopicId()
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	c.Produce("jobs", 0, "job")
	for _, hop := range [][2]string{{"jobs", "dead"}, {"dead", "last"}, {"last", "jobs"}} {
		q := cl.Subscription(hop[0], "of-"+hop[0])
		if err := q.Alter(ctx, map[string]string{"queue.dead.letter.topic": hop[1]}); err != nil {
			t.Fatal(err)
		}
		got, err := q.Receive(ctx, 1, 0)
		if err != nil {
			t.Fatal(err)
		}
		seen := map[string]int{}
		for _, h := range got[0].Headers {
			if seen[h.Key]++; seen[h.Key] > 1 {
				t.Errorf("in %s, the header %s is there twice", hop[0], h.Key)
			}
		}
		if err := got[0].Reject(ctx, "no"); (err != nil) != (hop[1] == "jobs") {
			t.Errorf("from %s to %s: %v", hop[0], hop[1], err)
		}
	}
	bind := func(topic string, id []byte, to string) error {
		return c.Broker(1).AlterGroup(ctx, api.AlterGroupRequest{Group: "bound-" + topic, Set: map[string]string{
			api.SubscriptionTopic: api.TopicAndID(topic, [16]byte(id)), "queue.dead.letter.topic": to}})
	}
	if err := bind("dead", c.Describe("dead").GetTopicId(), "last"); err != nil {
		t.Errorf("a chain: %v", err)
	}
	if err := bind("last", id, "jobs"); api.CodeOf(err) != api.CodeInvalidConfig {
		t.Errorf("a circle: %v", err)
	}
}

// withBoomerangs starts a broker whose queue "dead" has three letters that are there again as soon as they are sent
// back. A worker has the first one.
func withBoomerangs(t *testing.T) (*brokertest.Cluster, *client.Queue, *client.Message) {
	t.Helper()
	c := withDeadLetters(t)
	ctx, cancel := c.Context()
	defer cancel()
	dead := newClient(t, c).Queue("dead")
	for range 3 {
		letter := &client.Record{Headers: []client.Header{{Key: client.DeadLetterQueue, Value: []byte("dead")}}}
		if err := dead.Send(ctx, letter); err != nil {
			t.Fatal(err)
		}
	}
	got, err := dead.Receive(ctx, 1, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return c, dead, got[0]
}

// TestRedriveEnds: letters that come meanwhile are left alone, and one that could not be sent back is told of.
func TestRedriveEnds(t *testing.T) {
	t.Parallel()
	c, dead, _ := withBoomerangs(t)
	ctx, cancel := c.Context()
	defer cancel()
	if n, err := dead.Redrive(ctx); n != 2 || err == nil || !strings.Contains(err.Error(), "some messages remain") {
		t.Errorf("%d were sent back, %v", n, err)
	}
	if counts, err := dead.Count(ctx); err != nil || counts.Ready != 2 {
		t.Errorf("%+v, %v", counts, err)
	}
}

// TestConsoleRedriveEnds is TestRedriveEnds for the console.
func TestConsoleRedriveEnds(t *testing.T) {
	t.Parallel()
	c, dead, _ := withBoomerangs(t)
	code, page := browse(c, 1, nil).ask(http.MethodPost, "/do", url.Values{"action": {"redrive"}, "queue": {"dead"}})
	if code == http.StatusOK || !strings.Contains(page, "some messages remain") {
		t.Errorf("status %d, and no word of the letter that is left", code)
	}
	if n := len(c.ReadAll("dead", 0)) - 3; n != 2 {
		t.Errorf("%d were sent back", n)
	}
	ctx, cancel := c.Context()
	defer cancel()
	if counts, err := dead.Count(ctx); err != nil || counts.Ready != 2 {
		t.Errorf("%+v, %v", counts, err)
	}
}

// TestConsoleFailsHalfway: the console does not say that nothing was changed, when it has sent a letter back.
func TestConsoleFailsHalfway(t *testing.T) {
	t.Parallel()
	c := withDeadLetters(t)
	ctx, cancel := c.Context()
	defer cancel()
	letter := &client.Record{Headers: []client.Header{{Key: client.DeadLetterQueue, Value: []byte("jobs")}}}
	if err := newClient(t, c).Queue("dead").Send(ctx, letter, &client.Record{}); err != nil {
		t.Fatal(err)
	}
	_, page := browse(c, 1, nil).ask(http.MethodPost, "/do", url.Values{"action": {"redrive"}, "queue": {"dead"}})
	if n := len(c.ReadAll("jobs", 0)); n != 1 || !strings.Contains(page, "there is no header") ||
		strings.Contains(page, "Nothing was changed") {
		t.Errorf("%d were sent back, and the page is:\n%s", n, page)
	}
}

// TestMoveTaskEnds: a task of SQS leaves alone letters that come meanwhile, and waits for one that a worker has.
func TestMoveTaskEnds(t *testing.T) {
	t.Parallel()
	c, _, held := withBoomerangs(t)
	ctx, cancel := c.Context()
	defer cancel()
	sqs := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: http.DefaultClient}
	source := object{"SourceArn": "arn:aws:sqs:us-east-1:000000000000:dead"}
	sqs.must(ctx, "StartMessageMoveTask", source)
	if err := held.Release(ctx, 500*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	var task object
	c.Eventually("the task ends", func() error {
		if task = sqs.must(ctx, "ListMessageMoveTasks", source)["Results"].([]any)[0].(object); task["Status"] == "RUNNING" {
			return fmt.Errorf("%v", task)
		}
		return nil
	})
	if task["Status"] != "COMPLETED" || task["ApproximateNumberOfMessagesMoved"] != 3.0 {
		t.Errorf("%v", task)
	}
}

// TestDeadLetterWithoutKey: a compacted topic does not take it. The message stays, and those with keys go.
func TestDeadLetterWithoutKey(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("dead", 1, 1, "cleanup.policy", "compact")
	c.CreateTopic("jobs", 1, 1, "queue", "true", "queue.dead.letter.topic", "dead")
	ctx, cancel := c.Context()
	defer cancel()
	if err := newClient(t, c).Queue("jobs").Send(ctx, &client.Record{Value: []byte("1")},
		&client.Record{Key: []byte("k"), Value: []byte("2")}); err != nil {
		t.Fatal(err)
	}
	var list []api.Settlement
	for _, m := range receive(t, c, 1, 2, brokertest.Patience, time.Hour) {
		list = append(list, api.Settlement{Token: m.Token, Verb: api.SettleReject})
	}
	errs, err := c.Broker(1).SettleMessages(ctx, api.QueueRef{Queue: "jobs"}, list)
	if err != nil || len(errs) != 2 || api.CodeOf(errs[0]) != api.CodePolicyViolation || errs[1] != nil {
		t.Errorf("%v, %v", errs, err)
	}
	if dead := c.ReadAll("dead", 0); len(dead) != 1 {
		t.Errorf("%d dead letters", len(dead))
	}
}

// TestDeadLetterOfShareGroup: the copy of a record that has expired does not expire, and is no duplicate of the copy
// that another group makes.
func TestDeadLetterOfShareGroup(t *testing.T) {
	t.Parallel()
	c := withDeadLetters(t, "queue.dedup.ms", "3600000")
	c.CreateTopic("orders", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	b := c.Broker(1)
	sent, err := b.SendMessages(ctx, "orders", []api.Message{{Headers: []record.HeaderField{
		{Key: record.ExpiresHeader, Value: []byte("1")}, {Key: record.DedupHeader, Value: []byte("id")},
	}}})
	if err != nil || sent[0].Err != nil {
		t.Fatalf("%v, %v", sent, err)
	}
	for _, group := range []string{"audit", "billing"} {
		if err := b.AlterGroup(ctx, api.AlterGroupRequest{Group: group, Set: map[string]string{
			"errors.deadletterqueue.topic.name": "dead", "errors.deadletterqueue.copy.record.enable": "true",
		}}); err != nil {
			t.Fatal(err)
		}
	}
	c.Eventually("both groups have written their dead letters", func() error {
		for _, group := range []string{"audit", "billing"} {
			ref := api.QueueRef{Queue: "orders", Subscription: group}
			if _, err := b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: ref, Max: 1, Sweep: true}); err != nil {
				return err
			}
		}
		if n := len(c.ReadAll("dead", 0)); n != 2 {
			return fmt.Errorf("there are %d", n)
		}
		return nil
	})
	got, err := b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: api.QueueRef{Queue: "dead"}, Max: 2})
	if err != nil || len(got) != 2 {
		t.Errorf("workers get %d dead letters, %v", len(got), err)
	}
}

// TestRedriveOfForgedLetter: whoever may write to a dead-letter queue can make up where a letter comes from. The
// operator's rights must not take it to a queue whose dead letters go elsewhere.
func TestRedriveOfForgedLetter(t *testing.T) {
	t.Parallel()
	for name, redrive := range map[string]func(*testing.T, *brokertest.Cluster) (refused bool){
		"client": func(t *testing.T, c *brokertest.Cluster) bool {
			_, err := newClient(t, c).Queue("dead").Redrive(t.Context())
			return err != nil
		},
		"console": func(_ *testing.T, c *brokertest.Cluster) bool {
			code, _ := browse(c, 1, nil).ask(http.MethodPost, "/do", url.Values{"action": {"redrive"}, "queue": {"dead"}})
			return code != http.StatusOK
		},
		"SQS": func(t *testing.T, c *brokertest.Cluster) bool {
			sqs := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: http.DefaultClient}
			source := object{"SourceArn": "arn:aws:sqs:us-east-1:000000000000:dead"}
			sqs.must(t.Context(), "StartMessageMoveTask", source)
			var status any
			c.Eventually("the task ends", func() error {
				status = sqs.must(t.Context(), "ListMessageMoveTasks", source)["Results"].([]any)[0].(object)["Status"]
				if status == "RUNNING" {
					return errors.New("it runs")
				}
				return nil
			})
			return status == "FAILED"
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := withDeadLetters(t)
			c.CreateTopic("payments", 1, 1, "queue", "true")
			letter := &client.Record{Headers: []client.Header{{Key: client.DeadLetterQueue, Value: []byte("payments")}}}
			if err := newClient(t, c).Queue("dead").Send(t.Context(), letter); err != nil {
				t.Fatal(err)
			}
			refused := redrive(t, c)
			if n := len(c.ReadAll("payments", 0)); n > 0 || !refused {
				t.Errorf("%d messages were sent; refused: %t", n, refused)
			}
		})
	}
}

// TestRedriveOfSubscription: the settings of a topic do not tell where the dead letters of its subscriptions go, so
// the operator has to name the topic.
func TestRedriveOfSubscription(t *testing.T) {
	t.Parallel()
	c := withDeadLetters(t)
	c.CreateTopic("orders", 1, 1, "queue", "true")
	c.Produce("orders", 0, "order")
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	billing := cl.Subscription("orders", "billing")
	if err := billing.Alter(ctx, map[string]string{"queue.dead.letter.topic": "dead"}); err != nil {
		t.Fatal(err)
	}
	got, err := billing.Receive(ctx, 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := got[0].Reject(ctx, "no"); err != nil {
		t.Fatal(err)
	}
	if n, err := cl.Queue("dead").Redrive(ctx, "jobs"); n != 0 || err == nil {
		t.Errorf("another topic is allowed: %d were sent back, %v", n, err)
	}
	if n, err := cl.Queue("dead").Redrive(ctx, "orders"); n != 1 || err != nil {
		t.Errorf("%d were sent back, %v", n, err)
	}
}

// outdated is a broker whose description of a subscription is no longer true when it returns.
type outdated struct {
	api.Broker
	change func()
}

func (o outdated) DescribeSubscription(ctx context.Context, name string) (api.SubscriptionDescription, error) {
	defer o.change()
	return o.Broker.DescribeSubscription(ctx, name)
}

// TestRightsGoByTheCurrentTopic: a group gets another topic, of which the check of permissions does not know yet. The
// caller must not get the messages of a topic that she may not read.
func TestRightsGoByTheCurrentTopic(t *testing.T) {
	t.Parallel()
	c := withDeadLetters(t)
	ctx, cancel := c.Context()
	defer cancel()
	mine := api.TopicAndID("mine", [16]byte(c.CreateTopic("mine", 1, 1).GetTopicId()))
	secret := api.TopicAndID("secret", [16]byte(c.CreateTopic("secret", 1, 1).GetTopicId()))
	ada := api.Principal{Type: api.UserPrincipal, Name: "ada"}
	all := func(kind api.ResourceType, name string) api.ACL {
		return api.ACL{Type: kind, Name: name, Pattern: api.PatternLiteral, Principal: ada.String(), Host: "*",
			Operation: api.OpAll, Permission: api.Allow}
	}
	rules := acl.NewRules(
		[]api.ACL{all(api.ResourceGroup, "*"), all(api.ResourceTopic, "mine"), all(api.ResourceTopic, "dead")}, nil)
	for group, change := range map[string]struct{ from, to, key, value string }{
		"another-topic": {mine, secret, "queue.dead.letter.topic", "dead"},
		"first-topic":   {"", secret, "queue.dead.letter.topic", "dead"},
		"former-topic":  {secret, mine, api.SubscriptionTopic, secret},
	} {
		bind := func(topic string) {
			err := c.Broker(1).AlterGroup(ctx,
				api.AlterGroupRequest{Group: group, Set: map[string]string{api.SubscriptionTopic: topic}})
			if err != nil {
				t.Fatal(err)
			}
		}
		if change.from != "" {
			bind(change.from)
		}
		lagging := outdated{c.Broker(1), func() { bind(change.to) }}
		guarded := acl.Guard(api.Open(lagging), func() *acl.Rules { return rules },
			func(api.Caller, api.Operation, api.ResourceType, string) {})(api.Caller{Principal: ada, Host: "h"})
		req := api.AlterGroupRequest{Group: group, Set: map[string]string{change.key: change.value}}
		if err := guarded.AlterGroup(ctx, req); err == nil || !api.CodeOf(err).Retriable() {
			t.Errorf("%s: %v", group, err)
		}
		if err := guarded.AlterGroup(ctx, req); api.CodeOf(err) != api.CodeTopicNotAuthorized {
			t.Errorf("%s, once again: %v", group, err)
		}
	}
}
