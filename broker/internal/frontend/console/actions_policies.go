package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
)

var (
	policyField   = field{Name: "policy", Label: "Policy", Kind: "exact"}
	operatorField = field{Name: "operator", Label: "Operator policy", Kind: "check"}
)

var policyActions = []action{
	{
		Name: "create-policy", Group: routingGroup, Title: "Create a policy", Button: "Save policy", Post: true,
		Does: "definitions import", plan: planCreatePolicy, run: runCreatePolicy,
		About: "Sets arguments on the queues or exchanges whose names match. It replaces a policy with the same name.",
		Fields: []field{
			policyField, vhostField,
			{Name: "pattern", Label: "Pattern", Kind: "exact",
				Hint: `A regular expression, such as ^orders\. or .* for all.`},
			{Name: "apply-to", Label: "Apply to", Kind: "choice",
				Options: optionsOf("queues", "exchanges", "all", "classic_queues", "quorum_queues", "streams")},
			{Name: "priority", Label: "Priority", Kind: "number", Optional: true,
				Hint: "Only the matching policy with the highest priority applies. Empty: 0."},
			{Name: "definition", Label: "Definition", Kind: "area",
				Hint: `A JSON object, such as {"max-length": 10000}.`},
			operatorField,
		},
	},
	{
		Name: "delete-policy", Group: routingGroup, Title: "Delete a policy", Button: "Delete policy", Danger: true,
		Does: "definitions export", plan: planDeletePolicy, run: runDeletePolicy,
		About:  "Its queues and exchanges get the next matching policy, if there is one.",
		Fields: []field{policyField, vhostField, operatorField},
	},
}

// namedPolicy has only the fields that identify a policy.
func (f form) namedPolicy() mq.Policy {
	return mq.Policy{Name: f.routedName("policy"), Operator: f.isChecked("operator")}
}

func (f form) newPolicy() (mq.Policy, error) {
	priority, errPriority := f.number("priority")
	definition, errDefinition := f.amqpTable("definition")
	p := f.namedPolicy()
	p.Pattern, p.ApplyTo = f["pattern"], cmp.Or(f["apply-to"], "queues")
	p.Priority, p.Definition = int64(priority), definition
	return p, cmp.Or(f.require("policy", "pattern", "definition"), errPriority, errDefinition)
}

// policyIn returns nil if there is no policy with the name and the kind of want.
func policyIn(d *mq.Definitions, want mq.Policy) *mq.Policy {
	i := slices.IndexFunc(d.Policies,
		func(p mq.Policy) bool { return p.Name == want.Name && p.Operator == want.Operator })
	if i < 0 {
		return nil
	}
	return &d.Policies[i]
}

// kindOfPolicy returns the words for people and for rabbitmqadmin.
func kindOfPolicy(p mq.Policy) (text, word string) {
	if p.Operator {
		return "operator policy", "operator_policy"
	}
	return "policy", "policy"
}

func (p *plan) addPolicy(version string, policy mq.Policy) {
	p.Heads = []string{"Version", "Pattern", "Applies to", "Priority", "Definition"}
	p.row(version, policy.Pattern, policy.ApplyTo, fmt.Sprint(policy.Priority),
		routingView{}.Arguments(policy.Definition))
}

func planCreatePolicy(ctx context.Context, b Broker, f form) (plan, error) {
	policy, err := f.newPolicy()
	if err != nil {
		return plan{}, err
	}
	d, err := checkDefinition(ctx, b, policy)
	if err != nil {
		return plan{}, err
	}
	name := policy.Name
	kind, word := kindOfPolicy(policy)
	p := plan{Text: fmt.Sprintf("Creates %s %s in virtual host %s.", kind, name.Name, name.VHost), State: "none",
		Notes: []string{"It also applies to the queues that exist. A length limit or a TTL can drop their messages."},
		Command: rabbitCommand(name.VHost, "declare", word, "name", name.Name, "pattern", policy.Pattern,
			"apply-to", policy.ApplyTo, "priority", f["priority"],
			"definition", cmp.Or(mqadmin.Table(policy.Definition).String(), "{}"))}
	if old := policyIn(&d, policy); old != nil {
		p.Text = fmt.Sprintf("Replaces %s %s of virtual host %s.", kind, name.Name, name.VHost)
		p.State = fmt.Sprint(*old)
		p.addPolicy("current", *old)
	}
	p.addPolicy("new", policy)
	p.warnIfUnseen(hasVHost(&d, name.VHost), "virtual host", name.VHost)
	return p, nil
}

func runCreatePolicy(ctx context.Context, b Broker, f form) (string, error) {
	policy, err := f.newPolicy()
	if err != nil {
		return "", err
	}
	return routingLink("policies"), asRequestError(routingAdmin(b).Create(ctx, policy))
}

func planDeletePolicy(ctx context.Context, b Broker, f form) (plan, error) {
	d, err := routingAdmin(b).Topology(ctx, "")
	if err != nil {
		return plan{}, err
	}
	name, policy := f.routedName("policy"), policyIn(&d, f.namedPolicy())
	kind, word := kindOfPolicy(f.namedPolicy())
	if policy == nil {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "virtual host %s has no %s %s", name.VHost, kind, name.Name)
	}
	p := plan{Text: fmt.Sprintf("Deletes %s %s of virtual host %s.", kind, name.Name, name.VHost),
		State: fmt.Sprint(*policy), Command: rabbitCommand(name.VHost, "delete", word, "name", name.Name)}
	p.addPolicy("current", *policy)
	return p, nil
}

func runDeletePolicy(ctx context.Context, b Broker, f form) (string, error) {
	_, err := mqadmin.Retry(ctx, routingAdmin(b), mq.OpAlterPolicy, mq.Topology.AlterPolicy,
		mq.AlterPolicy{Policy: f.namedPolicy(), Delete: true})
	return routingLink("policies"), asRequestError(err)
}
