package activemq

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// C names a connection, and K a consumer. A destination is queue://NAME, topic://NAME, a list of those, or a temporary
// destination of the connection (temp-queue://NAME, temp-topic://NAME), which its first use creates. "$" stands for the
// namespace. "dlq" is the part of ActiveMQ.DLQ that the scenario has sent. The Java clients share a temporary
// destination whose name ends in ".shared".
//
//	connect C CLIENT      CLIENT is openwire, qpid, amqp or stomp; broker, id, mode, url.OPTION, failover, version,
//	                      stay (stomp), convert (has ActiveMQ convert AMQP messages for other protocols)
//	close C, drop C       disconnects in order, or cuts the socket (amqp and stomp)
//	send C DEST BODY      persistent, priority, ttl, group, seq, correlation, type, reply, kind, delivery-delay,
//	                      p.NAME=[TYPE:]VALUE, h.HEADER (stomp), bare (amqp); async sends without a receipt (stomp),
//	                      settled (amqp), or with a CompletionListener (qpid)
//	reply K BODY NEW      sends NEW to the reply address of a message that K has received
//	forward K BODY DEST   sends a message that K has received
//	consume C K DEST      selector, durable=NAME, nolocal, exclusive, priority, prefetch, browse, h.HEADER (stomp);
//	                      sorted lists by body, where several queues feed K; all shows the fields that only one
//	                      server has; uncounted hides redelivery flags and counts; brief shows only bodies, and
//	                      kinds only their types; query follows a question mark in the name; shared=NAME joins a
//	                      shared subscription (see share), which is durable unless it is volatile
//	receive               lists what has arrived at each consumer, and the errors that connections have got
//	ack K BODY            also reject (amqp and stomp), release and modify (amqp)
//	cancel K
//	recover C, commit C, rollback C
//	unsubscribe C NAME
//	delete C DEST         deletes a temporary destination
//	destroy DEST          deletes a queue or topic with OpenWire's DestinationInfo, as ActiveMQ's tools do
//	end LISTENER HOW      writes the lastBytes on a new connection, and tells whether the server closes it
//
// The mode is auto, client, individual, dups or transacted. go-amqp knows only auto and individual.

// client is a connection of one library. Its errors are what an answer shows.
type client interface {
	// do runs a verb. The options have the step's arguments as "to", "body", "consumer" and "name". m is nil unless the
	// verb concerns a message.
	do(ctx context.Context, verb string, o options, m *message) error
	// poll returns the messages that have arrived at a consumer since the last call.
	poll(ctx context.Context, consumer string) ([]*message, error)
	// failures lists all errors that have arrived outside a call.
	failures(ctx context.Context) []string
}

type options map[string]string

var (
	errUnknown     = errors.New("unknown name")
	errUnsupported = errors.New("unsupported by this client")
)

type connection struct {
	client
	id       string
	reported int // failures
}

type consumer struct {
	*connection
	options  options
	received []*message
}

type session struct {
	server      *harness.Server
	namespace   string
	java        func() (*jvm, error)
	connections map[string]*connection
	consumers   map[string]*consumer
	created     leftovers
}

func newSession(server *harness.Server, namespace string, java func() (*jvm, error)) *session {
	return &session{
		server: server, namespace: namespace, java: java, connections: map[string]*connection{},
		consumers: map[string]*consumer{},
		created:   leftovers{map[string]bool{}, map[[2]string]bool{}, map[string]bool{}},
	}
}

// callTimeout ends a call that a server never answers.
const callTimeout = 30 * time.Second

func (s *session) Do(call harness.Call) []string {
	if call.Verb == "receive" {
		return s.receive(call)
	}
	if call.Verb == "end" {
		return s.end(call)
	}
	if needsJava(call.Step) {
		_, _ = s.java() // its start does not count against callTimeout; connect reports a failure
	}
	ctx, cancel := context.WithTimeout(call.Context, callTimeout)
	defer cancel()
	step := harness.Step{Verb: call.Verb}
	for _, word := range call.Words {
		step.Words = append(step.Words, strings.ReplaceAll(word, "$", s.namespace))
	}
	o := options{}
	for _, option := range step.Options() {
		o[option[0]] = option[1]
	}
	if err := s.run(ctx, step, o); err != nil {
		return []string{"error " + err.Error()}
	}
	return nil
}

func (s *session) run(ctx context.Context, step harness.Step, o options) error {
	switch step.Verb {
	case "connect":
		return s.connect(ctx, step, o)
	case "destroy":
		return destroy(ctx, s.server, step.Arg(0))
	case "cancel", "ack", "reject", "release", "modify", "reply", "forward":
		return s.onConsumer(ctx, step, o)
	}
	c := s.connections[step.Arg(0)]
	if c == nil {
		return errUnknown
	}
	switch step.Verb {
	case "close", "drop":
		delete(s.connections, step.Arg(0))
		maps.DeleteFunc(s.consumers, func(_ string, k *consumer) bool { return k.connection == c })
	case "consume":
		return s.consume(ctx, c, step, o)
	case "send", "delete":
		o["to"], o["body"], o["p."+namespaceProperty] = step.Arg(1), step.Arg(2), s.namespace
		s.created.note(o["to"])
	case "unsubscribe":
		o["name"] = step.Arg(1)
	}
	return c.do(ctx, step.Verb, o, nil)
}

func (s *session) connect(ctx context.Context, step harness.Step, o options) (err error) {
	if s.connections[step.Arg(0)] != nil {
		return errUnknown
	}
	c := &connection{id: o["id"]}
	addr := func(listener string) string {
		if listener == "amqp" && step.Bool("convert") && s.server.Real {
			listener = convertingListener
		}
		return s.server.Addr(listener, step.Int("broker", 0))
	}
	switch step.Arg(1) {
	case "stomp":
		c.client, err = connectSTOMP(ctx, addr("stomp"), o)
	case "amqp":
		c.client, err = connectAMQP(ctx, addr("amqp"), o)
	case "openwire":
		c.client, err = connectJMS(ctx, s.java, "tcp://"+addr("openwire"), o)
	case "qpid":
		c.client, err = connectJMS(ctx, s.java, "amqp://"+addr("amqp"), o)
	default:
		err = errUnknown
	}
	if err == nil {
		s.connections[step.Arg(0)] = c
	}
	return err
}

func (s *session) consume(ctx context.Context, c *connection, step harness.Step, o options) error {
	o["consumer"], o["to"] = step.Arg(1), step.Arg(2)
	if s.consumers[o["consumer"]] != nil {
		return errUnknown
	}
	if o["shared"] != "" {
		s.share(o)
	}
	s.created.note(o["to"])
	if o["durable"] != "" && c.id != "" {
		s.created.subscriptions[[2]string{c.id, o["durable"]}] = true
	}
	if o["query"] != "" {
		o["to"] += "?" + o["query"]
	}
	if o["to"] == "dlq" {
		o["to"], o["sorted"] = "queue://ActiveMQ.DLQ", "true"
		o["selector"] = namespaceProperty + " = '" + s.namespace + "' AND (" + cmp.Or(o["selector"], "TRUE") + ")"
	}
	err := c.do(ctx, "consume", o, nil)
	if err == nil {
		s.consumers[o["consumer"]] = &consumer{connection: c, options: o}
	}
	return err
}

func (s *session) onConsumer(ctx context.Context, step harness.Step, o options) error {
	k := s.consumers[step.Arg(0)]
	if k == nil {
		return errUnknown
	}
	o["consumer"] = step.Arg(0)
	switch step.Verb {
	case "cancel":
		delete(s.consumers, step.Arg(0))
		return k.do(ctx, step.Verb, o, nil)
	case "reply":
		o["body"], o["p."+namespaceProperty] = step.Arg(2), s.namespace
	case "forward":
		o["to"] = step.Arg(2)
		s.created.note(o["to"])
	}
	for _, m := range slices.Backward(k.received) {
		if m.fields["body"] == step.Arg(1) {
			return k.do(ctx, step.Verb, o, m)
		}
	}
	return errUnknown
}

func (s *session) receive(call harness.Call) []string {
	arrived, failed := map[string][]string{}, map[string][]string{}
	return call.Settle(func() (lines []string) {
		for _, name := range slices.Sorted(maps.Keys(s.consumers)) {
			list := cmp.Or(s.consumers[name].options["pool"], name) // the server chooses among the members of a pool
			arrived[list] = s.poll(call.Context, name, arrived[list])
		}
		for _, name := range slices.Sorted(maps.Keys(arrived)) {
			lines = append(lines, arrived[name]...)
		}
		for _, name := range slices.Sorted(maps.Keys(s.connections)) {
			c := s.connections[name]
			all := c.failures(call.Context)
			for _, failure := range all[min(c.reported, len(all)):] {
				failed[name] = append(failed[name], name+" failure "+failure)
			}
			c.reported = len(all)
			lines = append(lines, failed[name]...)
		}
		return lines
	})
}

// poll appends a consumer's new messages to lines. It forgets a consumer that has failed.
func (s *session) poll(ctx context.Context, name string, lines []string) []string {
	k := s.consumers[name]
	if k.options["failed"] != "" {
		return lines
	}
	messages, err := k.poll(ctx, name)
	k.received = append(k.received, messages...)
	for _, m := range messages {
		line := name + " " + strings.ReplaceAll(m.describe(k.options["all"] != ""), s.namespace, "$")
		if k.options["uncounted"] != "" {
			line = uncounted(line)
		}
		if k.options["brief"] != "" {
			line = cmp.Or(k.options["pool"], name) + " " + m.fields["body"]
		}
		if k.options["kinds"] != "" {
			line = name + " " + cmp.Or(m.fields["kind"], "text")
		}
		lines = append(lines, line)
	}
	if k.options["sorted"] != "" || k.options["pool"] != "" {
		slices.Sort(lines)
	}
	if err != nil {
		k.options["failed"] = "true"
		lines = append(lines, name+" error "+err.Error())
	}
	return lines
}

func (s *session) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	for _, c := range s.connections {
		_ = c.do(ctx, "close", options{}, nil) // it may have failed in the scenario
	}
	s.created.delete(ctx, s.server)
}
