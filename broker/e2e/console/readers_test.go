package console

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/client"
)

func init() {
	cases["readers and flow"] = testReadersAndFlow
	cases["readers of tenants"] = testReadersOfTenants
	cases["topic counts"] = testTopicCounts
}

const billingPage = "/reader?topic=flow-orders&kind=subscription&name=flow-billing"

// createFlowOrders makes a queue with three messages, a dead-letter queue and a subscription.
func createFlowOrders(s suite, cl *client.Client, subscription string) {
	s.Helper()
	s.ok(cl.Admin().CreateTopic(s.Context(),
		client.TopicSpec{Name: "flow-dead", Partitions: 1, Settings: map[string]string{"queue": "true"}}))
	s.ok(cl.Admin().CreateTopic(s.Context(), client.TopicSpec{Name: "flow-orders", Partitions: 1,
		Settings: map[string]string{"queue": "true", "queue.dead.letter.topic": "flow-dead"}}))
	s.must(cl.Subscription("flow-orders", subscription).CreateAsQueue(s.Context(), client.SubscriptionQueueSpec{}))
	for range 3 {
		s.must(cl.Queue("flow-orders").Send(s.Context(), &client.Record{Value: []byte("order")}))
	}
}

func testReadersAndFlow(s suite) {
	root := s.root()
	createFlowOrders(s, root.client(), "flow-billing")
	s.must(s.admin.CommitOffsets(s.Context(), "flow-<b>evil</b>",
		map[client.TopicPartition]client.Commit{{Topic: "flow-orders"}: {Offset: 1, LeaderEpoch: -1}}))

	root.shows(billingPage, "subscription of", "backlog <b>3</b>", "Oldest message", "always sample the largest backlogs",
		"pause-reader")
	root.shows("/topic?name=flow-orders", "/flow?topic=flow-orders", "name=flow-billing")
	root.shows("/queue?name=flow-billing", "/flow?topic=flow-orders", "Acknowledged")
	root.shows("/flow?topic=flow-orders", "subscription flow-billing", "consumer group flow-<b>evil</b>",
		"dead letters to dead-letter target flow-dead")
	root.shows("/flow?topic=flow-dead", "queue flow-orders", "dead letters to queue flow-dead")
	root.shows("/readers?find=FLOW-BILL", "name=flow-billing", "!name=flow-dead")
	root.shows("/readers?find=flow-&kind=queue", "name=flow-dead", "!name=flow-billing")
	root.shows("/readers?topic=flow-orders", "name=flow-billing", "flow-<b>evil</b>")

	testHiddenReaders(s)
	s.c.Eventually("a sample of the subscription", func() error {
		h, err := s.admin.ReaderHistory(s.Context(),
			client.ReaderRef{Topic: "flow-orders", Kind: "subscription", Name: "flow-billing"}, 10)
		if err == nil && !slices.Contains(h.Backlog, 3) {
			return fmt.Errorf("the history is %+v", h)
		}
		return err
	})
	testReaderActions(s, root)
}

// testHiddenReaders has a user who may describe the topic, but neither its groups nor its dead-letter queue.
func testHiddenReaders(s suite) {
	u := s.user("flow-viewer", allow(api.OpDescribe, api.ResourceTopic, "flow-orders"))
	u.shows("/flow?topic=flow-orders", "workers of the queue", "!flow-billing", "!flow-dead")
	u.shows("/readers", "name=flow-orders", "!flow-billing", "!flow-dead")
	if status, page := u.get(billingPage); status != http.StatusNotFound {
		s.Errorf("a hidden reader has status %d:\n%s", status, page)
	}
	_, err := readers.HistoryOf(s.Context(), u.broker(),
		readers.HistoryRequest{Topic: "flow-orders", Kind: readers.Subscription, Name: "flow-billing", Points: 1})
	if !ops.IsRefusal(err) {
		s.Errorf("the history of a hidden reader: %v", err)
	}
	u.shows("/queues?find=flow-", "name=flow-orders", "!flow-billing", "!flow-dead")
	pause := preview("pause-reader", "topic", "flow-orders", "kind", "queue", "reader", "flow-orders")
	if _, page := u.get(pause); !strings.Contains(page, "This cannot be done") {
		s.Errorf("the preview of a pause without permission shows no refusal:\n%s", page)
	}
	status, page := u.post("pause-reader", "topic", "flow-orders", "kind", "queue", "reader", "flow-orders")
	if status != http.StatusForbidden {
		s.Errorf("a pause without permission has status %d:\n%s", status, page)
	}
}

func testReaderActions(s suite, root user) {
	billing := []string{"topic", "flow-orders", "kind", "subscription", "reader", "flow-billing"}
	root.shows(preview("pause-reader", billing...), "Pauses the subscription flow-billing", "3 messages")
	root.shows(root.does("pause-reader", billing...), ">paused<", "resume-reader")
	s.audited("AlterReader", "flow-billing", "pause")
	root.shows(root.does("resume-reader", billing...), "!>paused<")

	toEnd := append(slices.Clone(billing), "to", "latest")
	root.shows(preview("reset-reader", toEnd...), "skips up to 3 messages", "--to latest --execute")
	root.shows(root.does("reset-reader", toEnd...), "backlog <b>0</b>")

	root.shows(preview("delete-reader", "topic", "flow-orders", "kind", "queue", "reader", "flow-orders"),
		"This cannot be done", "it is deleted with its topic")
	root.shows(preview("delete-reader", billing...), "Deletes the subscription flow-billing")
	root.shows(root.does("delete-reader", billing...), "name=flow-orders", "!name=flow-billing")
}

func testReadersOfTenants(s suite) {
	owner := s.tenant("flowco")
	createFlowOrders(s, owner.client(), "flow-private")
	owner.shows("/queues", "name=flow-private", "name=flow-dead")
	owner.shows("/readers", "name=flow-private", "!evil")
	owner.shows("/flow?topic=flow-orders", "subscription flow-private", "dead-letter target flow-dead", "!evil")
	owner.shows("/reader?topic=flow-orders&kind=subscription&name=flow-private", "backlog <b>3</b>",
		"!history is unavailable")
	owner.shows("/topics", "2 topics, including", "!Not listed")
	owner.shows("/", "2 topics")
	s.user("flow-stranger", allow(api.OpDescribe, api.ResourceTopic, "*"), allow(api.OpDescribe, api.ResourceGroup, "*")).
		shows("/readers?find=flow-", "!name=flow-private")
}

func testTopicCounts(s suite) {
	s.ok(s.admin.CreateTopic(s.Context(), client.TopicSpec{Name: "flow-counted", Partitions: 1}))
	s.must(s.admin.CommitOffsets(s.Context(), "flow-counter", // which needs an internal topic
		map[client.TopicPartition]client.Commit{{Topic: "flow-counted"}: {LeaderEpoch: -1}}))
	root := s.root()
	s.c.Eventually("equal counts", func() error {
		st, err := root.broker().Status(s.Context())
		if err != nil {
			return err
		}
		listed, err := root.broker().ListTopics(s.Context(), false)
		partitions := 0
		for _, t := range listed {
			partitions += int(t.Partitions)
		}
		differs := st.ListedTopics() != len(listed) || st.ListedPartitions() != partitions
		if err == nil && (differs || st.Topics <= len(listed) || st.Partitions <= partitions) {
			return fmt.Errorf("%d topics with %d partitions are listed, and the status is %+v", len(listed), partitions, st)
		}
		return err
	})
	root.shows("/topics", "Not listed:", "internal topic", "!>internal<")
	root.shows("/", "(without", "internal topic")
	root.shows("/topics?internal=1&find=__", ">internal<")
}
