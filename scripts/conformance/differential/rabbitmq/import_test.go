package rabbitmq

import (
	"os/exec"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// importedMessages fills several batches of an import.
const importedMessages = 1500

// importQueues runs 'flotilla queue import' for each kind of queue. Flotilla must then deliver what RabbitMQ delivers
// from a second queue with the same messages.
func importQueues(t *testing.T, from, to *harness.Server) {
	for kind, arguments := range map[string]amqp.Table{
		"classic": nil, "quorum": {"x-queue-type": "quorum"}, "priorities": {"x-max-priority": int32(5)},
		"single": {"x-queue-type": "quorum", "x-single-active-consumer": true},
	} {
		t.Run(kind, func(t *testing.T) {
			name := "import." + kind + strconv.FormatInt(time.Now().UnixNano(), 36)
			source, target := importChannel(t, from), importChannel(t, to)
			fillForImport(t, source, name, arguments)
			_, err := target.QueueDeclare(name, true, false, false, false, arguments)
			failOn(t, err)
			for _, want := range []string{"moved 1500 messages", "moved 0 messages"} {
				out, err := exec.Command(to.Facts["binary"], "queue", "import", amqpURL(from), name,
					"--brokers", to.Addr("grpc", 0)).CombinedOutput()
				if err != nil || !strings.HasPrefix(string(out), want) {
					t.Fatalf("%v: %s, want %s", err, out, want)
				}
			}
			got, want := takeImported(t, target, name), takeImported(t, source, name+".copy")
			for i := range want {
				if !reflect.DeepEqual(got[i], want[i]) {
					t.Fatalf("message %d is\n%+v, want\n%+v", i, got[i], want[i])
				}
			}
		})
	}
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func amqpURL(s *harness.Server) string { return "amqp://guest:guest@" + s.Addr(amqpListener, 0) }

func importChannel(t *testing.T, s *harness.Server) *amqp.Channel {
	conn, err := amqp.Dial(amqpURL(s))
	failOn(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	channel, err := conn.Channel()
	failOn(t, err)
	return channel
}

func fillForImport(t *testing.T, channel *amqp.Channel, name string, arguments amqp.Table) {
	for _, queue := range []string{name, name + ".copy"} {
		_, err := channel.QueueDeclare(queue, true, false, false, false, arguments)
		failOn(t, err)
		failOn(t, channel.QueueBind(queue, name+".*", "amq.topic", false, nil))
	}
	failOn(t, channel.Confirm(false))
	confirms := channel.NotifyPublish(make(chan amqp.Confirmation, importedMessages))
	for i := range importedMessages {
		m := amqp.Publishing{DeliveryMode: 2, Priority: uint8(i % 4), UserId: "guest", Body: []byte(strconv.Itoa(i)),
			Timestamp: time.Unix(1700000000, 0), Headers: amqp.Table{"n": int32(i), "list": []any{true, 0.5, nil}}}
		if i == 700 {
			m.Body = make([]byte, 12<<20)
		}
		failOn(t, channel.Publish("amq.topic", name+"."+strconv.Itoa(i%3), false, false, m))
	}
	for range importedMessages {
		if !(<-confirms).Ack {
			t.Fatal("a message was not confirmed")
		}
	}
}

func takeImported(t *testing.T, channel *amqp.Channel, queue string) (taken []amqp.Delivery) {
	deliveries, err := channel.Consume(queue, "import", true, false, false, false, nil)
	failOn(t, err)
	for len(taken) < importedMessages {
		select {
		case d := <-deliveries:
			d.Acknowledger = nil
			taken = append(taken, d)
		case <-time.After(time.Minute):
			t.Fatalf("%s has delivered only %d messages", queue, len(taken))
		}
	}
	return taken
}
