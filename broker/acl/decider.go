package acl

import "github.com/flotilla-log/flotilla/broker/api"

// decider is Rules as ops.Rules, which documents its methods. It is a separate type so that Rules need not export them.
type decider Rules

func (d *decider) rules() *Rules { return (*Rules)(d) }

func (d *decider) Allows(who *api.Caller, op api.Operation, t api.ResourceType, name string) bool {
	return d.rules().Allows(who.Principal, who.Host, op, t, name)
}

func (d *decider) AllowsSome(who *api.Caller, op api.Operation, t api.ResourceType) bool {
	return d.rules().AllowsSome(who.Principal, who.Host, op, t)
}

func (d *decider) Operations(who *api.Caller, t api.ResourceType, name string) api.Operations {
	return Operations(t, func(op api.Operation) bool { return d.Allows(who, op, t, name) })
}

func (d *decider) AllowsFilter(who *api.Caller, op api.Operation, name string) bool {
	return d.rules().allowsFilter(who, op, name)
}

func (d *decider) AllowsSomeFilter(who *api.Caller) bool { return d.rules().usesFilters(who) }

func (d *decider) OnTopic(who api.Principal, host string, op api.Operation, topic string) (allowed, denied bool) {
	v := d.rules().decide(who, host, op, api.ResourceTopic, topic)
	return v.allowed, v.denied
}

func (d *decider) PermitsAll(who api.Principal, host string, op api.Operation, prefix string, implied bool) bool {
	return d.rules().permitsAll(&api.Caller{Principal: who, Host: host}, op, prefix, implied)
}

func (d *decider) DeniesTopics(who *api.Caller) bool {
	_, rules, _ := d.rules().of(who.Principal)
	return rules == nil || rules.topicDenials
}

func (d *decider) IsSuperUser(who *api.Caller) bool {
	_, rules, local := d.rules().of(who.Principal)
	return rules != nil && rules.supers[local]
}

func (d *decider) IsOperator(who *api.Caller) bool {
	return d.rules().operates(who.Principal, who.Host)
}

// Revision is never 0, not even for the zero Rules.
func (d *decider) Revision() uint64 { return d.serial + 1 }
