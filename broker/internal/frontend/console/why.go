package console

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	decisions "github.com/flotilla-log/flotilla/broker/internal/ops/explain"
)

var whyFields = []field{
	{Name: "principal", Label: "User", Kind: "exact", Optional: true, Hint: "Empty: you."},
	{Name: "host", Label: "Client address", Kind: "text", Optional: true, Hint: "Empty: your address."},
	{Name: "operation", Label: "Operation or task", Kind: "choice", Options: append(
		optionsOf("read", "write", "create", "delete", "alter", "describe", "describe-configs", "alter-configs",
			"cluster-action", "idempotent-write"),
		option{decisions.AMQPConsume, "AMQP: consume from a queue"},
		option{decisions.AMQPPublish, "AMQP: publish to an exchange"},
		option{decisions.MQTTPublish, "MQTT: publish to a topic"},
		option{decisions.MQTTSubscribe, "MQTT: subscribe to a filter"},
		option{decisions.RabbitMQAdmin, "RabbitMQ: manage users and virtual hosts"})},
	{Name: "resource", Label: "Resource type", Kind: "choice", Options: aclResources, Hint: "Not for a task."},
	{Name: "name", Label: "Name", Kind: "exact", Optional: true, Hint: "Of the resource, queue, exchange or MQTT topic."},
	{Name: "vhost", Label: "Virtual host", Kind: "text", Optional: true, Hint: "For AMQP. Empty: the default one."},
	{Name: "routing-key", Label: "Routing key", Kind: "exact", Optional: true, Hint: "For publishing to an exchange."},
}

type whyView struct {
	Fields           []field
	Form             form
	Answer           *decisions.Explanation
	Checks           []whyCheck
	Refused, Command string
}

type whyCheck struct {
	decisions.Check
	Entries table
	// Allow is the command that adds the missing ACL, and AllowLink the preview of that action.
	Allow, AllowLink string
}

// whyPage explains a decision of the authorizer.
func whyPage(q *request) (any, string, error) {
	v := &whyView{Fields: whyFields, Form: form{}, Command: command("acl", "explain", "--help")}
	f := v.Form
	for _, one := range whyFields {
		f[one.Name] = one.clean(q.FormValue(one.Name))
	}
	if f["operation"] == "" {
		return v, "", nil
	}
	req := decisions.Request{User: f["principal"], Host: f["host"], Operation: f["operation"], Name: f["name"],
		Resource: cmp.Or(f["resource"], api.ResourceTopic.String()), VHost: f["vhost"], RoutingKey: f["routing-key"]}
	typed := input.AccessQuestion{Operation: req.Operation, Resource: req.Resource, Name: req.Name, VHost: req.VHost,
		RoutingKey: req.RoutingKey}
	if err := typed.Check(); err != nil {
		v.Refused = err.Error()
		return v, "", nil
	}
	req.Name = typed.StoredName()
	answer, err := decisions.Access(q.Context(), whole(q.broker), req)
	if api.CodeOf(err) == api.CodeInvalidRequest {
		v.Refused = err.Error()
		return v, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	v.Answer = &answer
	words := f.flags("principal", "host", "name", "vhost", "routing-key")
	if !slices.Contains(decisions.Tasks, req.Operation) {
		words = append(words, "--resource", req.Resource)
	}
	v.Command = command(append([]string{"acl", "explain", req.Operation}, words...)...)
	for _, c := range answer.Checks {
		v.Checks = append(v.Checks, whyCheckOf(c))
	}
	return v, "", nil
}

func whyCheckOf(c decisions.Check) whyCheck {
	out := whyCheck{Check: c, Entries: aclTable(c.ACLs)}
	out.Name = aclName(api.ACL{Type: c.Type, Name: c.Name})
	if a := c.Suggestion; a != nil && hasACLFlag(a.Type) {
		name := aclName(*a)
		if a.Type == api.ResourceCluster {
			name = checked
		}
		out.Allow = aclCommand("add", *a)
		out.AllowLink = previewLink("", "add-acls", "principal", a.Principal, "operation", a.Operation,
			a.Type, name).To
	}
	return out
}

// whyLink returns the page that explains a refusal, or "" if the error names no permission.
func whyLink(err error) string {
	l, ok := errors.AsType[*ops.Lacking](err)
	if !ok {
		return ""
	}
	return link("/why", "operation", l.Operation, "resource", l.Type, "name", l.Name)
}

// requireAllowed lets a preview report what the action's own call would refuse. It records no refusal.
func requireAllowed(ctx context.Context, b Broker, req decisions.Request) error {
	e, err := decisions.Access(ctx, whole(b), req)
	for _, c := range e.Checks {
		if !c.Allowed {
			code, action := ops.Wording(c.Operation, c.Type)
			refusal := api.Errorf(code, "%s may not %s %q. %s", e.Principal, action, c.Name, c.Text)
			refusal.Cause = &ops.Lacking{Need: ops.Need{Operation: c.Operation, Type: c.Type, Name: c.Name}}
			return refusal
		}
	}
	return err
}

// requirePermission is requireAllowed for one operation.
func requirePermission(ctx context.Context, b Broker, op api.Operation, t api.ResourceType, name string) error {
	return requireAllowed(ctx, b, decisions.Request{Operation: op.String(), Resource: t.String(), Name: name})
}

// requireAlterCluster is requireAllowed for the permission to alter the cluster, or the caller's tenant.
func requireAlterCluster(ctx context.Context, b Broker) error {
	return requirePermission(ctx, b, api.OpAlter, api.ResourceCluster, api.ClusterName)
}
