package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

const (
	amqpListener = "amqp"
	httpListener = "rabbitmq-http"
	mqttListener = "mqtt"
	// placeholder stands for the namespace in steps and answers.
	placeholder = "NS"
)

// session runs a scenario in a virtual host of its own, whose name is the namespace.
//
// The option on=CHANNEL selects the channel of a step, and the default is a. The first letter names the connection, and
// the connections a, b and c go to different brokers. So b and b2 are two channels of one connection. Channels and
// connections are opened when a step needs them, also after an error has closed them.
type session struct {
	server           *harness.Server
	namespace, vhost string
	user             string // empty: guest
	access

	connections map[string]*connection
	channels    map[string]*channel
	mqttClients map[string]mqtt.Client
	// queues has the queues that the verb see counts, with the connection that may inspect each.
	queues map[string]string
	// uncounted has the queues whose consumers are left out of the answers.
	uncounted map[string]bool
	// generated has the label of each name that the server has generated.
	generated map[string]string
	inbox     inbox
	alarmed   []string // the queues for which an alarm is raised
}

func open(ctx context.Context, server *harness.Server, namespace string) (harness.Session, error) {
	s := &session{
		server: server, namespace: namespace, vhost: namespace, connections: map[string]*connection{},
		channels: map[string]*channel{}, mqttClients: map[string]mqtt.Client{}, queues: map[string]string{},
		generated: map[string]string{}, uncounted: map[string]bool{},
	}
	status, body, err := s.request(ctx, 0, http.MethodPut, "vhosts/"+namespace, "{}")
	if err == nil && status != http.StatusCreated {
		err = fmt.Errorf("create the virtual host: %d %s", status, body)
	}
	return s, err
}

func (s *session) Close() {
	ctx := context.Background()
	defer s.deleteUsers(ctx)
	s.loggedIn = ""
	if s.alarmed != nil {
		_ = s.setAlarm(ctx, false)
	}
	for _, client := range s.mqttClients {
		client.Disconnect(0)
	}
	for _, c := range s.connections {
		_ = c.socket.Close()
	}
	if s.vhost != s.namespace {
		for queue := range s.queues {
			_, _, _ = s.request(ctx, 0, http.MethodDelete, "queues/%2F/"+url.PathEscape(queue), "")
		}
	}
	_, _, _ = s.request(ctx, 0, http.MethodDelete, "vhosts/"+s.namespace, "")
}

// channelVerbs send methods on a channel. Their answer is empty or a result, or the code with which the server closes
// the channel or the connection.
var channelVerbs = map[string]func(*channel, harness.Call) ([]string, error){
	"queue": (*channel).declareQueue, "delete": (*channel).deleteQueue, "purge": (*channel).purge,
	"exchange": (*channel).declareExchange, "delete-exchange": (*channel).deleteExchange,
	"bind": (*channel).bind, "unbind": (*channel).bind,
	"publish": (*channel).publish, "republish": (*channel).republish, "reply": (*channel).reply,
	"confirms": (*channel).selectConfirms, "tx": (*channel).tx,
	"get": (*channel).get, "drain": (*channel).drain, "consume": (*channel).consume, "cancel": (*channel).cancel,
	"qos": (*channel).qos, "flow": (*channel).flow, "recover": (*channel).recover,
	"ack": (*channel).settle, "nack": (*channel).settle, "reject": (*channel).settle, "close": (*channel).close,
}

var sessionVerbs = map[string]func(*session, harness.Call) []string{
	"see": (*session).see, "disconnect": (*session).disconnect, "default-vhost": (*session).useDefaultVHost,
	"server": (*session).describeServer, "alarm": (*session).alarm,
	"frames": (*session).frames, "own-user": (*session).useOwnUser,
	"secured": (*session).useSecured, "login": (*session).login,
	"http": (*session).http, "policy": (*session).policy,
	"mqtt-subscribe": (*session).subscribeMQTT, "mqtt-publish": (*session).publishMQTT,
}

func (s *session) Do(call harness.Call) []string {
	call.Words = slices.Clone(call.Words)
	for i, word := range call.Words {
		call.Words[i] = strings.ReplaceAll(word, placeholder, s.namespace)
	}
	if verb := sessionVerbs[call.Verb]; verb != nil {
		return s.normalized(verb(s, call))
	}
	verb := channelVerbs[call.Verb]
	if verb == nil {
		return []string{"unknown verb"}
	}
	ch, err := s.channel(cmp.Or(call.Option("on"), "a"))
	if err != nil {
		return []string{describeError(err)}
	}
	stop := context.AfterFunc(call.Context, func() { _ = ch.connection.socket.Close() })
	defer stop()
	lines, err := verb(ch, call)
	if err != nil {
		lines = append(lines, describeError(ch.failure(err)))
	}
	return s.normalized(lines)
}

var replyAddress = regexp.MustCompile(`amq\.rabbitmq\.reply-to\.[^ "]+`)

// normalized replaces the names that differ from run to run.
func (s *session) normalized(lines []string) []string {
	out := make([]string, len(lines))
	for i, line := range lines {
		for name, label := range s.generated {
			line = strings.ReplaceAll(line, name, label)
		}
		line = replyAddress.ReplaceAllString(line, "REPLY-ADDRESS")
		out[i] = strings.ReplaceAll(line, s.namespace, placeholder)
	}
	return out
}

// resolve returns the generated name that a label stands for, or its argument.
func (s *session) resolve(label string) string {
	for name, known := range s.generated {
		if known == label {
			return name
		}
	}
	return label
}

func describeError(err error) string {
	if e, ok := errors.AsType[*amqp.Error](err); ok && e.Server {
		return fmt.Sprint("error ", e.Code)
	}
	return "client error: " + err.Error()
}

// useDefaultVHost is the verb "default-vhost", for scenarios with MQTT. Their names must contain the placeholder.
func (s *session) useDefaultVHost(harness.Call) []string {
	s.vhost = "/"
	return nil
}

// see is the verb "see [QUEUE...]". It waits until nothing more happens. It reports what has arrived since the last
// time, and the ready messages and the consumers of the named queues, or else of all. "see -" counts none.
func (s *session) see(call harness.Call) []string {
	names := call.Args()
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(s.queues))
	}
	missing := map[string]bool{}
	var arrived map[string]int
	lines := call.Settle(func() []string {
		var counts []string
		for _, name := range names {
			if name == "-" {
				continue
			}
			count := "error 404"
			if !missing[name] {
				count = s.count(name)
			}
			missing[name] = count == "error 404"
			counts = append(counts, name+": "+count)
		}
		call.Pause(call.Quiet() / 8) // counting is expensive
		var lines []string
		lines, arrived = s.inbox.peek()
		return s.normalized(append(lines, counts...))
	})
	s.inbox.discard(arrived)
	maps.DeleteFunc(s.queues, func(name, _ string) bool { return missing[name] })
	return lines
}

func (s *session) count(queue string) string {
	ch, err := s.channel(cmp.Or(s.queues[queue], "a") + "-counts")
	if err != nil {
		return describeError(err)
	}
	q, err := ch.QueueDeclarePassive(s.resolve(queue), false, false, false, false, nil)
	if err != nil {
		return describeError(ch.failure(err))
	}
	return s.describeCounts(q)
}

func (s *session) describeCounts(q amqp.Queue) string {
	if s.uncounted[q.Name] {
		return fmt.Sprint("ready=", q.Messages)
	}
	return fmt.Sprintf("ready=%d consumers=%d", q.Messages, q.Consumers)
}
