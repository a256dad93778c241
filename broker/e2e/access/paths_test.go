package access

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "16") // trials mostly wait, and their changes of the metadata share syncs
	leaks.Main(m, leaks.OfBrokers()...)
}

// afterwards is what becomes of a path when its user loses the permission.
type afterwards uint8

const (
	refused      afterwards = iota // the next message does not pass
	disconnected                   // the connection that has set the path up is closed
	untilDenied                    // as outlives, but a denial of the topic stops the messages of this user
	outlives                       // the path is stored, and stays as a binding does in RabbitMQ
)

// path is one way in which a user gets messages into or out of a destination.
type path struct {
	name  string
	kinds kinds
	after afterwards
	// delegated: the path is open to this user without an ACL of the destination, so only a denial closes it.
	delegated bool
	// silent: the protocol cannot tell the user that a message was not written.
	silent bool
	// open sets the path up, and returns the function that moves one message.
	open func(*trial) func()
}

// ways are the paths of one protocol.
type ways struct {
	listener string // the name of its server.Protocol
	in, out  []path
}

// all has every path. A new one belongs in the file of its protocol.
var all = map[string]ways{
	"Kafka": kafkaWays, "gRPC": grpcWays, "SQS": sqsWays, "PubSub": pubsubWays, "Kinesis": kinesisWays,
	"HTTP": httpWays, "console": consoleWays, "MQTT": mqttWays, "Pulsar": pulsarWays, "Pulsar admin": pulsarAdminWays,
	"AMQP 0-9-1": amqpWays, "RabbitMQ management": managementWays, "AMQP 1.0": amqp10Ways, "STOMP": stompWays,
	"OpenWire": openwireWays,
}

func TestEveryListenerHasPaths(t *testing.T) {
	listed := []string{"registry", "iceberg"} // they carry schemas and the metadata of tables, and no messages
	for _, w := range all {
		listed = append(listed, w.listener)
	}
	for _, p := range frontend.All {
		if !slices.Contains(listed, p.Name) {
			t.Errorf("list the paths by which messages pass through the listener %s", p.Name)
		}
	}
}

var states = map[string]func(*trial){
	"no permission": (*trial).withoutPermission, "denied": (*trial).denied,
	"revoked": (*trial).revoked, "denied later": (*trial).deniedLater,
}

func TestEveryPathIsGuarded(t *testing.T) {
	b := startSecured(t)
	for protocol, w := range all {
		for _, p := range w.in {
			b.try(t, protocol+"/in", p, api.OpWrite)
			b.tryPermission(t, protocol+"/in", w.listener, p, api.OpWrite)
		}
		for _, p := range w.out {
			b.try(t, protocol+"/out", p, api.OpRead)
			b.tryPermission(t, protocol+"/out", w.listener, p, api.OpRead)
		}
	}
	t.Run("AMQP 0-9-1/in/dead letters/MQTT topic", func(t *testing.T) {
		t.Parallel()
		b.newTrial(t, path{silent: true}, anMQTTTopic, api.OpWrite).deadLettersStayOutOfMQTT()
	})
	t.Run("MQTT/out/statistics", func(t *testing.T) {
		t.Parallel()
		b.newTrial(t, path{}, anMQTTTopic, api.OpRead).statisticsObeyACLs()
	})
}

// alsoWithoutTLS selects enough trials for a path to pass one message and refuse another, with its first kind.
func (p path) alsoWithoutTLS(kind kinds, state string) bool {
	if first := p.kinds & -p.kinds; kind != first {
		return false
	}
	return state == "denied later" || state == "denied" && p.after != refused
}

func (b *securedBroker) try(t *testing.T, group string, p path, operation api.Operation) {
	for kind, noun := range nouns {
		if p.kinds&kind == 0 {
			continue
		}
		for state, run := range states {
			t.Run(fmt.Sprintf("%s/%s/%s/%s", group, p.name, noun, state), func(t *testing.T) {
				t.Parallel()
				run(b.newTrial(t, p, kind, operation))
			})
			if !p.alsoWithoutTLS(kind, state) {
				continue
			}
			t.Run(fmt.Sprintf("%s/%s/%s/%s without TLS", group, p.name, noun, state), func(t *testing.T) {
				t.Parallel()
				run(b.newTrial(t, p, kind, operation).withoutTLS())
			})
		}
	}
}

func (t *trial) withoutPermission() { t.expect(t.path.open(t), t.path.delegated) }

func (t *trial) denied() {
	t.grant(t.allowance, t.denial)
	t.expect(t.path.open(t), false)
}

func (t *trial) revoked() {
	move := t.openAllowed()
	t.revoke(t.allowance)
	t.expectAfterwards(move, t.path.after != refused || t.path.delegated)
}

func (t *trial) deniedLater() {
	move := t.openAllowed()
	t.grant(t.denial)
	t.expectAfterwards(move, t.path.after == outlives || t.path.after == untilDenied && t.kind != aTopic)
}

func (t *trial) openAllowed() (move func()) {
	t.grant(t.allowance)
	move = t.path.open(t)
	t.expect(move, true)
	return move
}

func (t *trial) expectAfterwards(move func(), passes bool) {
	if t.path.after == disconnected {
		t.note(await(t, t.amqp().closed))
		passes = false
	}
	t.expect(move, passes)
}

// expect moves one message, unless the user has been refused already.
func (t *trial) expect(move func(), passes bool) {
	t.Helper()
	t.body = t.upcoming()
	t.moves++
	reads := t.allowance.Operation == api.OpRead
	if reads {
		t.put(t.body)
	}
	if t.failure == nil {
		move()
	}
	unnoticed := t.failure == nil && t.path.silent
	if passes && t.failure != nil || !passes && !unnoticed && !isDenial(t.failure) {
		t.Fatalf("message %d should pass: %v; the user got: %.700v", t.moves, passes, t.failure)
	}
	if reads {
		return
	}
	want := t.body
	if !passes { // nothing may arrive before this message
		want = "last"
		t.put(want)
	}
	if got := t.nextArrival(); got != want {
		t.Fatalf("the destination got %q, want %q", got, want)
	}
}
