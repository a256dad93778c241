package readers

import (
	"fmt"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
)

// series returns the lines of all brokers that begin with a metric's name and are about a topic with the prefix.
func (s suite) series(metric, topicPrefix string) (all []string) {
	for _, id := range s.c.Running() {
		for line := range strings.Lines(s.get(id, "/metrics")) {
			if rest, ok := strings.CutPrefix(line, metric); ok && strings.Contains(line, `topic="`+topicPrefix) {
				all = append(all, strings.TrimSpace(rest))
			}
		}
	}
	slices.Sort(all)
	return all
}

func (s suite) awaitBacklogs(want []string) {
	s.Helper()
	s.c.Eventually("one series for each reader", func() error {
		if got := s.series("flotilla_reader_backlog_messages", "gauged"); !slices.Equal(got, want) {
			return fmt.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		return nil
	})
}

func testGauges(parent suite) {
	s := parent.newScene("gauged")
	s.c.CreateTopic("gauged-dead", 3, 3, "queue", "true")
	s.produce("gauged-dead", 1)
	s.ok(s.b.AlterTopic(s.Context(),
		api.AlterTopicRequest{Name: "gauged", Set: map[string]string{metadata.DeadLetterTopic: "gauged-dead"}}))
	ch := s.channel()
	s.must(ch.ExchangeDeclare("dlx", "direct", true, false, false, false, nil))
	s.ok(ch.QueueDeclare("gauged-work", true, false, false, false,
		amqp.Table{"x-dead-letter-exchange": "dlx", "x-dead-letter-routing-key": "failed"}))
	s.ok(ch.QueueDeclare("gauged-failed", true, false, false, false, nil))
	s.must(ch.QueueBind("gauged-failed", "failed", "dlx", false, nil))
	s.must(ch.QueueBind("gauged-work", "retry", "dlx", false, nil))
	s.accept(s.ref("named"), s.receive(s.ref("named"), 5)...)
	want := []string{
		`{kind="dead-letter-queue",reader="gauged-dead",topic="gauged-dead"} 3`,
		`{kind="dead-letter-queue",reader="gauged-failed",topic="gauged-failed"} 0`,
		`{kind="pubsub-subscription",reader="gauged-pubsub",topic="gauged"} 12`,
		`{kind="pulsar-subscription",reader="gauged-pulsar",topic="gauged"} 12`,
		`{kind="queue",reader="gauged",topic="gauged"} 12`,
		`{kind="queue",reader="gauged-work",topic="gauged-work"} 0`,
		`{kind="subscription",reader="gauged-as-queue",topic="gauged"} 12`,
		`{kind="subscription",reader="gauged-named",topic="gauged"} 7`,
	}
	s.awaitBacklogs(want)
	ages := s.series("flotilla_reader_backlog_age_seconds", "gauged")
	for i, line := range want {
		if len(ages) != len(want) || strings.HasSuffix(ages[i], " 0") != strings.HasSuffix(line, " 0") {
			s.Fatalf("the ages are %v", ages)
		}
	}

	// The broker that reports on the topic stops, and takes the only replica of another topic's partition with it.
	s.c.CreateTopic("frail", 3, 1, "queue", "true")
	r := client.ReaderRef{Topic: "gauged", Kind: "pubsub-subscription", Name: "gauged-pubsub"}
	s.must(s.admin.PauseReader(s.Context(), r))
	s.c.Stop(s.c.Leader("gauged", 0))
	s.awaitBacklogs(want)
	s.await("gauged", r.Name, "pubsub-subscription gauged-pubsub pubsub 12 0 -1 paused")
	list, err := s.admin.ListReaders(s.Context(), "frail", "")
	if err != nil || len(list.Readers) > 0 || !slices.ContainsFunc(list.Unavailable,
		func(u client.UnavailableReaders) bool { return slices.Contains(u.Kinds, "queue") && u.Reason != "" }) {
		s.Errorf("a topic with an offline partition: %v, %v", lines(list), err)
	}
}
