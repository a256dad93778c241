package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// confirmingChannel opens a channel with publisher confirms on a new connection.
func (m manager) confirmingChannel(vhost string) *amqp091.Channel {
	conn, err := m.dial(vhost)
	must(m.T, err)
	ch, err := conn.Channel()
	must(m.T, err)
	must(m.T, ch.Confirm(false))
	must(m.T, ch.Qos(1, 0, false))
	return ch
}

// send returns when the broker has confirmed or refused a message.
func (m manager) send(ch *amqp091.Channel, exchange, key, body string) {
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp091.Publishing{Body: []byte(body)})
	must(m.T, err)
	confirm.Wait()
}

// wantFirst expects the body of the first message in a queue or, with arguments, in a stream.
func (m manager) wantFirst(ch *amqp091.Channel, queue string, arguments amqp091.Table, want string) {
	m.Helper()
	deliveries, err := ch.Consume(queue, "", false, false, false, false, arguments)
	must(m.T, err)
	select {
	case d := <-deliveries:
		if string(d.Body) != want {
			m.Errorf("%s begins with %q, want %q", queue, d.Body, want)
		}
	case <-time.After(patience):
		m.Errorf("%s has no message, want %q", queue, want)
	}
}

func (m manager) allow(user string, operation api.Operation, kind api.ResourceType, name string) {
	must(m.T, errors.Join(m.broker.CreateACLs(m.Context(), []api.ACL{{Type: kind, Name: name,
		Pattern: api.PatternLiteral, Principal: "User:" + user, Host: "*", Operation: operation,
		Permission: api.Allow}})...))
}

func (m manager) createTopic(name string) {
	must(m.T, errorOf(m.broker.CreateTopic(m.Context(), api.CreateTopicRequest{Name: name, Partitions: 1})))
}

// declareFull declares a queue that stores the dead letter of each message before it refuses the message.
func (m manager) declareFull(ch *amqp091.Channel, name string, route amqp091.Table) {
	arguments := amqp091.Table{"x-max-length": 0, "x-overflow": "reject-publish-dlx"}
	maps.Copy(arguments, route)
	must(m.T, errorOf(ch.QueueDeclare(name, true, false, false, false, arguments)))
}

func byName(queue string) amqp091.Table {
	return amqp091.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
}

var fromFirst = amqp091.Table{"x-stream-offset": "first"}

func deadLettersAvoidLaterTopics(root manager) {
	permitted := root.add("early", "", "%2F").confirmingChannel("/")
	root.acl("entitled", api.Allow, api.OpWrite, "later.")
	root.acl("entitled", api.Allow, api.OpRead, "later.")
	entitled := root.add("entitled", "", "%2F").confirmingChannel("/")
	root.declareFull(permitted, "by-permission", byName("later.topic"))
	root.declareFull(entitled, "by-acl", byName("later.topic"))
	root.declareFull(permitted, "to-queue", byName("later.queue"))
	root.want("GET queues/%2F/by-permission", "", 200, "later.topic", "!confined")

	root.createTopic("later.topic")
	root.want("PUT queues/%2F/later.queue", `{"durable":true}`, 201)
	root.send(permitted, "", "by-permission", "forbidden")
	root.send(permitted, "", "to-queue", "for the queue")
	root.send(entitled, "", "by-acl", "allowed")
	root.wantFirst(entitled, "later.topic", fromFirst, "allowed")
	root.wantFirst(permitted, "later.queue", nil, "for the queue")
}

// Each kind of work queue is declared before one retry queue and after another, and the kinds of those take turns.
func retryQueuesNeedNoACL(root manager) {
	type kind struct {
		name, queueType    string
		durable, exclusive bool
	}
	kinds := []kind{{"durable", "classic", true, false}, {"volatile", "classic", false, false},
		{"quorum", "quorum", true, false}, {"exclusive", "classic", false, true}, {"stream", "stream", true, false}}
	sources := kinds[:len(kinds)-1] // a stream has no dead letters
	ch := root.add("retrying", "", "%2F").confirmingChannel("/")
	declare := func(name string, k kind, more amqp091.Table) {
		arguments := amqp091.Table{"x-queue-type": k.queueType}
		maps.Copy(arguments, more)
		must(root.T, errorOf(ch.QueueDeclare(name, k.durable, false, k.exclusive, false, arguments)))
	}
	for i, k := range kinds {
		work := "work." + k.name
		route := byName(work)
		route["x-message-ttl"] = 0
		declare(work+".early", sources[i%len(sources)], route)
		declare(work, k, nil)
		declare(work+".late", sources[(i+1)%len(sources)], route)
		var from amqp091.Table
		if k.queueType == "stream" {
			from = fromFirst
		}
		deliveries, err := ch.Consume(work, "", false, false, false, false, from)
		must(root.T, err)
		for _, retry := range []string{work + ".early", work + ".late"} {
			root.send(ch, "", retry, retry)
			select {
			case d := <-deliveries:
				if string(d.Body) != retry {
					root.Fatalf("%s has %q, want the dead letter of %s", work, d.Body, retry)
				}
				must(root.T, d.Ack(false))
			case <-time.After(patience):
				root.Fatalf("the dead letter of %s has not reached %s", retry, work)
			}
		}
	}
}

func confinedDeadLettersWait(root manager) {
	ch := root.add("patient", "", "%2F").confirmingChannel("/")
	arguments := byName("taken")
	arguments["x-message-ttl"] = 0
	must(root.T, errorOf(ch.QueueDeclare("waiting", true, false, false, false, arguments)))
	root.createTopic("taken")
	root.send(ch, "", "waiting", "kept")
	ctx, cancel := context.WithTimeout(root.Context(), patience)
	defer cancel()
	for {
		list, err := mqadmin.Admin{Broker: root.broker.Broker}.Queues(ctx, mq.Scope{VHost: "/", Queue: "waiting"})
		must(root.T, err)
		if len(list) == 1 && list[0].Dead == 1 {
			break
		}
		if goesOn := wake.Pause(ctx, 10*time.Millisecond); !goesOn {
			root.Fatalf("no dead letter waits: %+v", list)
		}
	}
	root.acl("patient", api.Allow, api.OpAll, "taken")
	must(root.T, errorOf(ch.QueueDeclare("taken", false, false, false, false, nil)))
	root.wantFirst(ch, "taken", nil, "kept")
}

func policiesNeedTheirRoutes(root manager) {
	policy := func(definition string) string { return `{"pattern":"^steered$","definition":{` + definition + `}}` }
	owner := root.add("helmsman", "")
	root.allow("helmsman", api.OpRead, api.ResourceTopic, "*")
	root.allow("helmsman", api.OpWrite, api.ResourceTopic, "*")
	root.want("PUT permissions/%2F/helmsman", everything, 201)
	ch := owner.confirmingChannel("/")
	root.declareFull(ch, "steered", amqp091.Table{"x-dead-letter-exchange": ""})

	maker := root.add("steering", "policymaker", "%2F")
	maker.want("PUT policies/%2F/steer", policy(`"dead-letter-routing-key":"payments"`), 401)
	maker.want("PUT policies/%2F/steer", policy(`"dead-letter-routing-key":"aim"`), 201)
	root.createTopic("aim")
	root.send(ch, "", "steered", "forbidden")
	root.send(ch, "", "aim", "direct")
	root.wantFirst(ch, "aim", fromFirst, "direct")
	maker.want("DELETE policies/%2F/steer", "", 204)

	root.want("PUT permissions/%2F/steering", `{"configure":"","write":"^mine$","read":""}`, 204)
	for _, key := range []string{"dead-letter-exchange", "alternate-exchange"} {
		maker.want("PUT policies/%2F/steer", policy(fmt.Sprintf(`%q:"theirs"`, key)), 401)
		maker.want("PUT policies/%2F/steer", policy(fmt.Sprintf(`%q:"mine"`, key)), 201)
		maker.want("DELETE policies/%2F/steer", "", 204)
	}
}

func promotionsVoidPasswordsOfAdministrators(root manager) {
	protege := root.add("sponsor", "administrator").add("protege", "management")
	root.acl("protege", api.Allow, api.OpRead, "unrelated")
	protege.want("GET whoami", "", 200)
	root.allow("protege", api.OpAlter, api.ResourceCluster, api.ClusterName)
	protege.want("GET whoami", "", 401)
	root.want("PUT users/protege", `{"password":"secret","tags":"management"}`, 204)
	protege.want("GET whoami", "", 200)
}
