package readers

import (
	"fmt"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

// describe returns a reader, which must exist.
func (s suite) describe(r client.ReaderRef) client.Reader {
	s.Helper()
	list, err := s.admin.ListReaders(s.Context(), r.Topic, r.Name)
	if err != nil || len(list.Readers) != 1 || list.Readers[0].ReaderRef != r {
		s.Fatalf("%v: %v, %v", r, lines(list), err)
	}
	return list.Readers[0]
}

// reset checks that each partition moves between two offsets, and the backlog afterwards.
func (s suite) reset(r client.ReaderRef, to client.Position, dryRun bool, from, want, backlog int64) {
	s.Helper()
	moves, err := s.admin.ResetReader(s.Context(), r, to, dryRun)
	s.must(err)
	var wanted []client.OffsetReset
	for p := range int32(3) {
		wanted = append(wanted,
			client.OffsetReset{TopicPartition: client.TopicPartition{Topic: r.Topic, Partition: p}, From: from, To: want})
	}
	if got := s.describe(r).Backlog; !slices.Equal(moves, wanted) || got != backlog {
		s.Errorf("%v to %v: moves %v and a backlog of %d, want %v and %d", r, to, moves, got, wanted, backlog)
	}
}

// testActions takes every action on every kind. A text in the table is a part of the reason for a refusal.
func testActions(parent suite) {
	s := parent.newScene("tasks")
	s.consumePulsar("tail", false)
	s.c.CreateTopic("plain", 3, 3)
	s.must(s.b.SeekQueue(s.Context(), api.QueueRef{Queue: "plain", Subscription: "share"},
		api.QueuePosition{Kind: api.PositionEarliest}))
	s.produce("plain", 4)
	ch := s.channel()
	s.must(ch.Qos(10, 0, false))
	s.ok(ch.Consume("plain", "replay", false, false, false, false, amqp.Table{"x-stream-offset": "first"}))
	s.await("plain", "", "share-group share kafka 12 0 0", "stream-consumer replay amqp -1 -1 1")
	for _, c := range []struct{ topic, kind, name, reset, pause, delete string }{
		{"tasks", "consumer-group", "tasks-group", "", "fetch by offset", ""},
		{"plain", "share-group", "share", "", "", ""},
		{"plain", "stream-consumer", "replay", "x-stream-offset", "its client", "its client"},
		{"tasks", "queue", "tasks", "", "", "'flotilla topic readers tasks'"},
		{"tasks", "subscription", "tasks-named", "", "", ""},
		{"tasks", "subscription", "tasks-as-queue", "", "", ""},
		{"tasks", "pubsub-subscription", "tasks-pubsub", "", "", ""},
		{"tasks", "pulsar-subscription", "tasks-pulsar", "", "pause()", ""},
		{"tasks", "pulsar-reader", "tail", "its client", "its client", "its client"},
		{"tasks", "kinesis-consumer", "tasks-kinesis", "lease table", "its application", ""},
		{"tasks", "mqtt-session", "tasks-mqtt", "delete the session", "no pause", ""},
		{"tasks", "mqtt-shared-subscription", s.shared(), "no replay", "no pause", "its last member"},
	} {
		r := client.ReaderRef{Topic: c.topic, Kind: c.kind, Name: c.name}
		s.tryReset(r, c.reset)
		s.tryPause(r, c.pause)
		err := s.admin.DeleteReader(s.Context(), r)
		if c.delete != "" {
			s.refused(err, client.CodePolicyViolation, c.delete)
			s.describe(r)
			continue
		}
		s.must(err)
		s.await(r.Topic, r.Name)
		s.refused(s.admin.DeleteReader(s.Context(), r), client.CodeUnknownGroup, c.name)
	}
	groups, err := s.b.GroupsWithSettings(s.Context())
	if left := slices.ContainsFunc(groups, func(g string) bool {
		return g == "share" || strings.HasPrefix(g, "tasks-")
	}); left || err != nil {
		s.Errorf("deleted readers have left settings: %v, %v", groups, err)
	}
	wrong := client.ReaderRef{Topic: "tasks", Kind: "subscription", Name: "tasks"}
	s.refused(s.admin.PauseReader(s.Context(), wrong), client.CodeUnknownGroup, "no subscription")
	wrong.Kind = "cursor"
	s.refused(s.admin.PauseReader(s.Context(), wrong), client.CodeInvalidRequest, "no kind")
}

func (s suite) tryReset(r client.ReaderRef, refusal string) {
	s.Helper()
	if refusal != "" {
		for _, dryRun := range []bool{true, false} {
			_, err := s.admin.ResetReader(s.Context(), r, client.Latest(), dryRun)
			s.refused(err, client.CodePolicyViolation, refusal)
		}
		return
	}
	s.reset(r, client.Latest(), true, 0, 4, 12)
	s.reset(r, client.Latest(), false, 0, 4, 0)
	s.reset(r, client.Earliest(), false, 4, 0, 12)
}

// tryPause leaves the reader paused, if it can be.
func (s suite) tryPause(r client.ReaderRef, refusal string) {
	s.Helper()
	for _, pause := range []bool{true, false, false, true, true} {
		action := s.admin.ResumeReader
		if pause {
			action = s.admin.PauseReader
		}
		if err := action(s.Context(), r); refusal != "" {
			s.refused(err, client.CodePolicyViolation, refusal)
		} else if got := s.describe(r).Paused; err != nil || got != pause {
			s.Errorf("%v: paused is %t, want %t: %v", r, got, pause, err)
		}
	}
}

func testConnectedClients(parent suite) {
	s := parent.newScene("busy")
	defer s.join("busy-group", false)()
	defer s.join("busy-named", true)()
	next(s.suite, s.consume(s.channel(), "busy"))
	next(s.suite, s.consume(s.channel(), "busy-as-queue"))
	consumer := s.consumePulsar("busy-pulsar", true)
	for kind, name := range map[string]string{"consumer-group": "busy-group", "share-group": "busy-named", "queue": "busy",
		"subscription": "busy-as-queue"} {
		r := client.ReaderRef{Topic: "busy", Kind: kind, Name: name}
		_, err := s.admin.ResetReader(s.Context(), r, client.Latest(), false)
		want := "connected (1)"
		if kind == "consumer-group" {
			want = "has members (1)"
		}
		s.refused(err, client.CodeGroupNotEmpty, want)
		if kind != "queue" {
			s.refused(s.admin.DeleteReader(s.Context(), r), client.CodeGroupNotEmpty, "connected (1)")
		}
	}
	r := client.ReaderRef{Topic: "busy", Kind: "pulsar-subscription", Name: "busy-pulsar"}
	s.refused(s.admin.DeleteReader(s.Context(), r), client.CodeGroupNotEmpty, "connected (1)")
	s.reset(r, client.Latest(), false, 0, 4, 0)
	if _, err := consumer.Next(s.Context()); err == nil {
		s.Error("a Pulsar consumer has outlasted a reset")
	}
}

func testResetToTime(parent suite) {
	s := parent.newScene("timed")
	at := time.Now().Add(time.Millisecond)
	s.c.Eventually("the clock has advanced", func() error {
		if time.Now().UnixMilli() < at.UnixMilli() {
			return fmt.Errorf("it is before %v", at)
		}
		return nil
	})
	s.produce("timed", 1)
	for kind, name := range map[string]string{"consumer-group": "timed-group", "queue": "timed",
		"pubsub-subscription": "timed-pubsub", "pulsar-subscription": "timed-pulsar"} {
		r := client.ReaderRef{Topic: "timed", Kind: kind, Name: name}
		s.reset(r, client.AtTime(at.Add(time.Hour)), false, 0, 5, 0)
		s.reset(r, client.AtTime(at), false, 5, 4, 3)
	}
	for _, m := range s.receive(api.QueueRef{Queue: "timed"}, 3) {
		if m.Offset != 4 {
			s.Errorf("the queue delivers offset %d", m.Offset)
		}
	}
}

func testNoPretence(parent suite) {
	s := parent.newScene("honest")
	s.join("honest-share", true)()
	for _, c := range []struct {
		name   string
		topics []string
	}{
		{"named", []string{"honest"}}, {"pubsub", []string{"honest"}}, {"pulsar", []string{"honest"}},
		{"as-queue", []string{"honest"}}, {"share", []string{"honest"}}, {"pubsub", nil}, {"share", nil},
	} {
		_, err := s.admin.ResetOffsets(s.Context(),
			client.ResetRequest{Group: s.name(c.name), Topics: c.topics, To: client.ToPosition(client.Latest())})
		s.refused(err, client.CodePolicyViolation, "flotilla topic reset-reader")
	}
	missing := s.ref("missing")
	_, counting := s.b.CountMessages(s.Context(), missing)
	_, browsing := s.b.BrowseMessages(s.Context(), api.BrowseRequest{QueueRef: missing, Partition: -1, Max: 1})
	for _, err := range []error{counting, browsing} {
		if err == nil || api.CodeOf(err) != api.CodeUnknownGroup {
			s.Errorf("a subscription that does not exist: %v", err)
		}
	}
	s.await("honest", missing.Subscription)

	// A subscription with settings has not begun either, but it will get the whole log.
	s.must(s.b.AlterGroup(s.Context(), api.AlterGroupRequest{Group: missing.Subscription,
		Set: map[string]string{"queue.lock.ms": "60000"}}))
	if counts, err := s.b.CountMessages(s.Context(), missing); err != nil || counts.Ready == 0 {
		s.Errorf("a subscription that was set up: %+v, %v", counts, err)
	}

	// The pause of a subscription outlasts its removal, so it must be possible to resume it.
	named := client.ReaderRef{Topic: "honest", Kind: "subscription", Name: s.name("named")}
	s.must(s.admin.PauseReader(s.Context(), named))
	s.must(s.b.DropSubscription(s.Context(), s.ref("named")))
	s.must(s.admin.ResumeReader(s.Context(), named))
	s.receive(s.ref("named"), 1)
}
