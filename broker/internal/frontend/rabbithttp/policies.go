package rabbithttp

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// policyKind has the handlers for policies, or for operator policies.
type policyKind struct{ operator bool }

var policies, operatorPolicies = policyKind{}, policyKind{operator: true}

func (k policyKind) all(q *request) ([]object, error) {
	d, err := q.Topology(q.ctx, q.vhost)
	list := slices.DeleteFunc(d.Policies, func(p mq.Policy) bool { return p.Operator != k.operator })
	return mqadmin.Map(list, func(p mq.Policy) object {
		return object{"vhost": p.Name.VHost, "name": p.Name.Name, "pattern": p.Pattern, "apply-to": p.ApplyTo,
			"priority": p.Priority, "definition": mqadmin.Table(p.Definition)}
	}), err
}

func (k policyKind) put(q *request) (any, error) {
	var p mqadmin.Policy
	if err := q.decode(&p, 0); err != nil {
		return nil, err
	}
	return k.store(q, p)
}

// store gives a policy the name in the path.
func (k policyKind) store(q *request, p mqadmin.Policy) (any, error) {
	if p.Pattern == nil || len(p.Definition) == 0 {
		return nil, badRequest("a policy needs a pattern and a definition")
	}
	p.VHost, p.Name, p.Operator = q.vhost, q.PathValue("name"), k.operator
	return q.put(one(k.all), p.Model())
}

func (k policyKind) delete(q *request) (any, error) {
	return done(ops.Invoke(q.ctx, q.Broker, mq.OpAlterPolicy, mq.Topology.AlterPolicy,
		mq.AlterPolicy{Policy: mq.Policy{Name: q.name(), Operator: k.operator}, Delete: true}))
}
