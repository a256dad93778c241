package migrate_test

import (
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// writeHostParameters stores an operator policy, a limit, a protection and a global parameter.
func writeHostParameters(s *session, name string) {
	s.importDefinitions("", strings.ReplaceAll(`{
		"vhosts": [{"name": "NAME", "metadata": {"protected_from_deletion": true}}],
		"queues": [{"vhost": "NAME", "name": "q"}],
		"parameters": [
			{"vhost": "NAME", "component": "vhost-limits", "name": "limits", "value": {"max-queues": 1}},
			{"vhost": "NAME", "component": "operator_policy", "name": "cap",
				"value": {"pattern": "^q$", "definition": {"max-length": 1}}}],
		"global_parameters": [{"name": "NAME", "value": ["kept"]}]}`, "NAME", name))
}

func checkHostParameters(s *session, name string) {
	ch := s.channel(name)
	ch.publish("", "q", withBody("dropped"))
	ch.publish("", "q", withBody("kept"))
	s.eventually("the length limit", func() bool { return ch.declare("q", nil) == 1 })
	equal(s, "body", string(ch.get("q", true).Body), "kept")
	_, err := ch.QueueDeclare("second", true, false, false, false, amqp.Table{})
	equal(s, "the limit refuses a queue", strings.Contains(fmt.Sprint(err), "queue limit"), true)
	exported := strings.Join(strings.Fields(string(try(s.admin.ExportDefinitions(s.ctx, "")).must(s))), "")
	for _, want := range []string{`{"name":"` + name + `","value":["kept"]}`, `"protected_from_deletion":true`} {
		equal(s, "the export has "+want, strings.Contains(exported, want), true)
	}
}
