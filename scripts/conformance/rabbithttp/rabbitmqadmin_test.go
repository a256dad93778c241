package conformance

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

func openChannel(t *testing.T, url string) *amqp.Channel {
	conn, err := amqp.Dial(url)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	return ch
}

// TestRabbitmqadmin provisions a virtual host with the program that RabbitMQ's management plugin ships. Each command
// goes to the next broker.
func TestRabbitmqadmin(t *testing.T) {
	found, err := filepath.Glob(
		clienttest.Built("servers/rabbitmq/lib/rabbitmq/plugins/rabbitmq_management-*/priv/www/cli/rabbitmqadmin"))
	if err != nil || len(found) != 1 {
		t.Fatalf("rabbitmqadmin is not installed once: %v, %v", found, err)
	}
	cluster := clienttest.Start(t, "amqp", "rabbitmq-http")
	host, port, err := net.SplitHostPort(cluster.Balanced["rabbitmq-http"])
	must(t, err)
	config := filepath.Join(t.TempDir(), "empty.conf") // the developer's own file could name another server
	must(t, os.WriteFile(config, nil, 0o600))
	run := func(command string, want ...string) {
		t.Helper()
		argv := []string{"python3", found[0], "--config", config, "--host", host, "--port", port, "--format", "tsv"}
		out := clienttest.Output(t, clienttest.Command(t, append(argv, strings.Fields(command)...)...))
		for _, text := range want {
			if !strings.Contains(out, text) {
				t.Errorf("%s: the output lacks %q:\n%s", command, text, out)
			}
		}
	}
	run("declare vhost name=shop")
	run("declare user name=app password=secret tags=monitoring")
	run("declare permission vhost=shop user=app configure=.* write=.* read=^orders$")
	run(`-V shop declare operator_policy name=cap pattern=^orders$ apply-to=queues definition={"max-length":2}`)
	run("-V shop declare queue name=orders durable=true")
	run("declare vhost_limit vhost=shop name=max-queues value=5")
	run("list users name tags", "app\tmonitoring")
	run("list permissions user vhost read", "app\tshop\t^orders$")
	run("list operator_policies", "cap", "max-length")
	run("list vhost_limits", "shop", "max-queues")

	for i, addr := range cluster.Direct["amqp"] {
		ch := openChannel(t, "amqp://app:secret@"+addr+"/shop")
		must(t, ch.Qos(i+1, 0, false))
		must(t, ch.Confirm(false))
		confirm, err := ch.PublishWithDeferredConfirm("", "orders", true, false, amqp.Publishing{})
		if err != nil || !confirm.Wait() {
			t.Fatalf("the message was not confirmed: %v", err)
		}
	}
	run("list channels", "(1)\tapp")
	run("list channels node prefetch_count", "broker-1\t1", "broker-2\t2", "broker-3\t3")
	run("list queues name operator_policy messages", "orders\tcap\t2")

	file := filepath.Join(t.TempDir(), "definitions.json")
	run("export " + file)
	run("-V shop delete operator_policy name=cap")
	run("list operator_policies", "No items")
	run("import " + file)
	run("list operator_policies", "cap")
}
