package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
)

const routingGroup = "AMQP routing"

var routingActions = slices.Concat(exchangeActions, bindingActions, policyActions)

var (
	vhostField = field{Name: "vhost", Label: "Virtual host", Kind: "text", Optional: true,
		Hint: "Empty: the default one."}
	exchangeField = field{Name: "exchange", Label: "Exchange", Kind: "exact"}
)

var exchangeActions = []action{
	{
		Name: "create-exchange", Group: routingGroup, Title: "Create an exchange", Button: "Create", Post: true,
		Does: "definitions import", plan: planCreateExchange, run: runCreateExchange,
		About: "An exchange routes messages to the queues and exchanges that are bound to it.",
		Fields: []field{
			exchangeField, vhostField,
			{Name: "type", Label: "Type", Kind: "choice", Options: optionsOf("direct", "topic", "fanout", "headers",
				"x-consistent-hash", "x-delayed-message", "x-local-random")},
			{Name: "transient", Label: "Transient instead of durable", Kind: "check"},
			{Name: "auto-delete", Label: "Delete it with its last binding", Kind: "check"},
			{Name: "internal", Label: "Internal: only exchanges publish to it", Kind: "check"},
			{Name: "arguments", Label: "Arguments", Kind: "area", Optional: true,
				Hint: `A JSON object, such as {"alternate-exchange": "unrouted"}.`},
		},
	},
	{
		Name: "delete-exchange", Group: routingGroup, Title: "Delete an exchange", Button: "Delete exchange",
		Danger: true, Does: "routing exchanges", plan: planDeleteExchange, run: runDeleteExchange,
		About:  "Also deletes its bindings. Queues keep their messages.",
		Fields: []field{exchangeField, vhostField},
	},
}

func routingAdmin(b Broker) mqadmin.Admin { return mqadmin.Admin{Broker: whole(b)} }

// routedName returns the name in a field, in the form's virtual host.
func (f form) routedName(field string) mq.Name {
	return mq.Name{VHost: cmp.Or(f["vhost"], mq.DefaultVHost), Name: f[field]}
}

// amqpTable reads a field with a JSON object of up to mqadmin.MaxTableBytes.
func (f form) amqpTable(name string) (mq.Table, error) {
	if f[name] == "" {
		return nil, nil
	}
	var t mqadmin.Table
	if err := json.Unmarshal([]byte(f[name]), &t); err != nil {
		return nil, api.Errorf(api.CodeInvalidRequest, "the field %q needs a JSON object: %v", name, err)
	}
	return mq.Table(t), nil
}

// checkDefinition validates an object that is to be created, and returns what the caller sees of the topology.
func checkDefinition(ctx context.Context, b Broker, object any) (mq.Definitions, error) {
	_, err := mqadmin.Retry(ctx, routingAdmin(b), mqadmin.OpCheckDefinition, mqadmin.Checker.CheckDefinition, object)
	if err != nil {
		return mq.Definitions{}, asRequestError(err)
	}
	return routingAdmin(b).Topology(ctx, "")
}

// warnIfUnseen only warns, because a user may be allowed to use an object that the topology hides from that user.
func (p *plan) warnIfUnseen(seen bool, kind, name string) {
	if !seen {
		p.Warnings = append(p.Warnings, fmt.Sprintf("There is no %s %s, or you may not describe it.", kind, name))
	}
}

func hasVHost(d *mq.Definitions, name string) bool {
	return slices.ContainsFunc(d.VHosts, func(v mq.VHost) bool { return v.Name == name })
}

// exchangeIn returns nil if there is no such exchange.
func exchangeIn(d *mq.Definitions, name mq.Name) *mq.Exchange {
	if i := slices.IndexFunc(d.Exchanges, func(e mq.Exchange) bool { return e.Name == name }); i >= 0 {
		return &d.Exchanges[i]
	}
	return nil
}

// rabbitCommand returns a command of rabbitmqadmin. It takes pairs of names and values, and leaves out empty values.
func rabbitCommand(vhost, verb, kind string, pairs ...string) string {
	words := []string{"rabbitmqadmin", "--vhost", vhost, verb, kind}
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			words = append(words, pair[0]+"="+pair[1])
		}
	}
	return commandLine(words...)
}

func routingLink(list string) string { return link("/routing", "show", list) }

func (f form) newExchange() (mq.Exchange, error) {
	arguments, err := f.amqpTable("arguments")
	e := mq.Exchange{Name: f.routedName("exchange"), Type: cmp.Or(f["type"], "direct"), Arguments: arguments,
		Durable: !f.isChecked("transient"), AutoDelete: f.isChecked("auto-delete"), Internal: f.isChecked("internal")}
	return e, cmp.Or(f.require("exchange"), err)
}

func planCreateExchange(ctx context.Context, b Broker, f form) (plan, error) {
	e, err := f.newExchange()
	if err != nil {
		return plan{}, err
	}
	d, err := checkDefinition(ctx, b, e)
	if err != nil {
		return plan{}, err
	}
	if exchangeIn(&d, e.Name) != nil {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "virtual host %s already has an exchange %s", e.Name.VHost,
			e.Name.Name)
	}
	p := plan{Text: fmt.Sprintf("Creates the %s exchange %s in virtual host %s.", e.Type, e.Name.Name, e.Name.VHost),
		Command: rabbitCommand(e.Name.VHost, "declare", "exchange", "name", e.Name.Name, "type", e.Type,
			"durable", fmt.Sprint(e.Durable), "auto_delete", fmt.Sprint(e.AutoDelete),
			"internal", fmt.Sprint(e.Internal), "arguments", mqadmin.Table(e.Arguments).String())}
	p.warnIfUnseen(hasVHost(&d, e.Name.VHost), "virtual host", e.Name.VHost)
	return p, nil
}

func runCreateExchange(ctx context.Context, b Broker, f form) (string, error) {
	e, err := f.newExchange()
	if err != nil {
		return "", err
	}
	return routingLink("exchanges"), asRequestError(routingAdmin(b).Create(ctx, e))
}

func planDeleteExchange(ctx context.Context, b Broker, f form) (plan, error) {
	name := f.routedName("exchange")
	if mqadmin.Reserved(name.Name) {
		return plan{}, api.Errorf(api.CodeInvalidRequest,
			"the default exchange and those whose names begin with amq. cannot be deleted")
	}
	d, err := routingAdmin(b).Topology(ctx, "")
	if err != nil {
		return plan{}, err
	}
	e := exchangeIn(&d, name)
	if e == nil {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "virtual host %s has no exchange %s", name.VHost, name.Name)
	}
	bindings := slices.DeleteFunc(d.Bindings, func(b mq.Binding) bool {
		touches := b.Source == name.Name || b.ToExchange && b.Destination == name.Name
		return b.VHost != name.VHost || !touches
	})
	return plan{
		Text: fmt.Sprintf("Deletes exchange %s of virtual host %s, with %s.", name.Name, name.VHost,
			plural(len(bindings), "binding")),
		table: bindingTable(bindings...), State: fmt.Sprint(*e),
		Notes:   []string{"Publishing to the exchange then fails. Bindings that you may not describe are deleted too."},
		Command: rabbitCommand(name.VHost, "delete", "exchange", "name", name.Name),
	}, nil
}

func runDeleteExchange(ctx context.Context, b Broker, f form) (string, error) {
	_, err := mqadmin.Retry(ctx, routingAdmin(b), mq.OpDeleteExchange, mq.Topology.DeleteExchange,
		mq.DeleteExchange{Name: f.routedName("exchange")})
	return routingLink("exchanges"), asRequestError(err)
}
