package rabbithttp

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

func vhosts(q *request) ([]object, error) {
	d, err := q.Topology(q.ctx, q.vhost)
	return mqadmin.Map(d.VHosts, func(v mq.VHost) object {
		tags, kind := append([]string{}, v.Tags...), cmp.Or(v.DefaultQueueType, "classic")
		return object{"name": v.Name, "description": v.Description, "tags": tags, "default_queue_type": kind,
			"tracing": false, "metadata": object{"description": v.Description, "tags": tags, "default_queue_type": kind}}
	}), err
}

func getVHost(q *request) (any, error) { return find(q, vhosts, q.vhost) }

func putVHost(q *request) (any, error) {
	var v mqadmin.VHost
	if err := q.decode(&v, 0); err != nil {
		return nil, err
	}
	if v.Protected {
		return nil, badRequest("protected_from_deletion is not supported")
	}
	v.Name = q.vhost
	return q.put(getVHost, v.Model())
}

func deleteVHost(q *request) (any, error) {
	return done(ops.Invoke(q.ctx, q.Broker, mq.OpAlterVHost, mq.Topology.AlterVHost,
		mq.AlterVHost{VHost: mq.VHost{Name: q.vhost}, Delete: true}))
}

func policies(q *request) ([]object, error) {
	d, err := q.Topology(q.ctx, q.vhost)
	return mqadmin.Map(d.Policies, func(p mq.Policy) object {
		return object{"vhost": p.Name.VHost, "name": p.Name.Name, "pattern": p.Pattern, "apply-to": p.ApplyTo,
			"priority": p.Priority, "definition": mqadmin.Table(p.Definition)}
	}), err
}

func putPolicy(q *request) (any, error) {
	var p mqadmin.Policy
	if err := q.decode(&p, 0); err != nil {
		return nil, err
	}
	if p.Pattern == nil || len(p.Definition) == 0 {
		return nil, badRequest("a policy needs a pattern and a definition")
	}
	p.VHost, p.Name = q.vhost, q.PathValue("name")
	return q.put(one(policies), p.Model())
}

func deletePolicy(q *request) (any, error) {
	return done(ops.Invoke(q.ctx, q.Broker, mq.OpAlterPolicy, mq.Topology.AlterPolicy,
		mq.AlterPolicy{Policy: mq.Policy{Name: q.name()}, Delete: true}))
}
