package console

import (
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

func init() {
	cases["routing: bindings that differ in their arguments"] = testDeletionOfOneBinding
	cases["routing: refusals"] = testRoutingRefusals
}

// testDeletionOfOneBinding uses an argument whose type JSON cannot express.
func testDeletionOfOneBinding(s suite) {
	root, ch := s.root(), traceChannel(s)
	s.ok(ch.QueueDeclare("twice-bound", true, false, false, false, nil))
	for _, floor := range []int16{71, 72} {
		s.must(ch.QueueBind("twice-bound", "", "amq.headers", false, amqp.Table{"floor": floor}))
	}
	ends := []string{"exchange", "amq.headers", "destination", "twice-bound"}
	root.shows(preview("delete-binding", ends...), "several bindings differ only in their arguments")
	page := root.shows("/routing?show=bindings&find=twice-bound", `{"floor":71}`, `{"floor":72}`)
	first := regexp.MustCompile(`href="([^"]*delete-binding[^"]*71[^"]*)"`).FindStringSubmatch(page)
	pins := pinsOf(root.shows(html.UnescapeString(first[1]), "Deletes this binding", `{"floor":71}`))
	root.does("delete-binding", slices.Concat(ends, pins, []string{"arguments", `{"floor":71}`})...)
	root.shows("/routing?show=bindings&find=twice-bound", `!{"floor":71}`, `{"floor":72}`)
	root.does("delete-binding", ends...)
	root.shows("/routing?show=bindings&find=twice-bound", "There are no bindings")
}

func testRoutingRefusals(s suite) {
	root := s.root()
	for want, path := range map[string]string{
		"needs a JSON object":     preview("create-exchange", "exchange", "x", "arguments", "[1]"),
		"already has an exchange": preview("create-exchange", "exchange", "amq.topic", "type", "topic"),
		"no virtual host nowhere": preview("create-exchange", "exchange", "x", "vhost", "nowhere"),
		"cannot be deleted":       preview("delete-exchange", "exchange", "amq.topic"),
		"has no exchange nothing": preview("delete-exchange", "exchange", "nothing"),
		"no queue nothing":        preview("create-binding", "exchange", "amq.topic", "destination", "nothing"),
		"is not supported":        preview("create-policy", "policy", "p", "pattern", "x", "definition", `{"colour":1}`),
		"has no policy nothing":   preview("delete-policy", "policy", "nothing"),
	} {
		root.shows(path, want)
	}

	policy := []string{"policy", "refusals", "pattern", "^refusals$", "definition", `{"max-length":1}`}
	pins := pinsOf(root.shows(preview("create-policy", policy...), "Creates policy refusals"))
	root.does("create-policy", policy...)
	status, page := root.post("create-policy", slices.Concat(policy, pins)...)
	if status != http.StatusBadRequest || !strings.Contains(page, "has changed since the preview") {
		s.Errorf("a policy that was created after the preview: status %d:\n%s", status, page)
	}
	root.shows(preview("create-policy", policy...), "Replaces policy refusals")
}
