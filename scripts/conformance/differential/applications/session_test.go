package applications

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// session is one run of a scenario.
type session struct {
	*observer
	world       *world
	server      *harness.Server
	namespace   string
	connections map[string]*connection // by library
	// failed is set when a step could not be completed. The later ones would only wait in vain.
	failed bool

	records   int               // how many the scenario has made
	producers map[string]string // their libraries, by name
	unflushed []record
	ends      []int64 // for each partition, a lower bound of its end. It is nil while there is no topic.
	group     group
}

func (w *world) open(server *harness.Server, namespace string) (*session, error) {
	o, err := newObserver(server.Addrs["kafka"], namespace+"t")
	return &session{
		observer: o, world: w, server: server, namespace: namespace, connections: map[string]*connection{},
		producers: map[string]string{}, group: group{members: map[string]member{}},
	}, err
}

func (s *session) verbs() map[string]func(harness.Call) ([]string, error) {
	return map[string]func(harness.Call) ([]string, error){
		"java": s.evaluate, "python": s.evaluate, "observe": s.observe,
		"topic": s.createTopic, "ready": s.ready, "stored": s.stored,
		"producer": s.producer, "send": s.send, "flush": s.flush, "begin": s.begin, "end": s.end,
		"join": s.join, "leave": s.leave, "restart": s.restart, "drain": s.drain,
		"move": s.move, "kill": s.kill,
		"write": s.write, "read": s.read, "configure": s.configure,
		"bounds": s.relay, "resume": s.relay, "commit": s.relay, "committed": s.relay, "setting": s.relay,
	}
}

func (s *session) Do(call harness.Call) []string {
	if s.failed {
		return []string{"skipped"}
	}
	verb := s.verbs()[call.Verb]
	if verb == nil {
		s.world.t.Errorf("there is no verb %s", call.Verb)
		return nil
	}
	lines, err := verb(call)
	if err != nil {
		s.failed = true
		// The server's name keeps a failure on both servers from counting as the same answer.
		name := map[bool]string{true: "Kafka", false: "Flotilla"}[s.server.Real]
		lines = append(lines, fmt.Sprintf("failed on %s: %v", name, err))
	}
	for i, line := range lines {
		lines[i] = strings.ReplaceAll(line, s.namespace, "$")
	}
	return lines
}

// ask sends a request of the drivers' protocol to a library.
func (s *session) ask(ctx context.Context, library, verb string, args ...string) ([]string, error) {
	if open := goLibraries[library]; open != nil {
		return askGo(ctx, open(target{s.brokers, s.topic}), verb, args[1:]), nil
	}
	if s.connections[library] == nil {
		c, err := s.world.drivers.connect(ctx, library, s.brokers)
		if err != nil {
			return nil, err
		}
		s.connections[library] = c
	}
	words := []string{library, verb}
	for _, arg := range args {
		words = append(words, strings.ReplaceAll(arg, "$", s.namespace))
	}
	answer, err := s.connections[library].ask(ctx, words...)
	if len(answer) > 0 && strings.HasPrefix(answer[0], "mistake ") {
		return nil, errors.New(answer[0])
	}
	return answer, err
}

// settings returns the options of a step.
func settings(step harness.Step) []string {
	var words []string
	for _, option := range step.Options() {
		words = append(words, option[0]+"="+option[1])
	}
	return words
}

func (s *session) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	defer cancel()
	if err := s.revive(ctx); err != nil {
		s.world.t.Errorf("restart a broker: %v", err)
	}
	for _, c := range s.connections {
		c.finish()
	}
	_, _ = s.admin.DeleteTopics(ctx, s.topic)
	s.client.Close()
}
