package rabbithttp

import (
	"cmp"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

func vhosts(q *request) ([]object, error) {
	d, err := q.Topology(q.ctx, q.vhost)
	protected, state := mqadmin.ProtectedVHosts(d), object{}
	for _, b := range q.Broker.Metadata([]string{}).Brokers { // a broker that clients are sent to serves all of them
		state[nodeName(b.ID)] = "running"
	}
	return mqadmin.Map(d.VHosts, func(v mq.VHost) object {
		tags, kind := append([]string{}, v.Tags...), cmp.Or(v.DefaultQueueType, "classic")
		metadata := object{"description": v.Description, "tags": tags, "default_queue_type": kind}
		if protected[v.Name] {
			metadata[mq.ProtectedFromDeletion] = true
		}
		return object{"name": v.Name, "description": v.Description, "tags": tags, "default_queue_type": kind,
			"tracing": false, "metadata": metadata, "cluster_state": state, mq.ProtectedFromDeletion: protected[v.Name]}
	}), err
}

func getVHost(q *request) (any, error) {
	v, err := find(q, vhosts, q.vhost)
	if mq.RefusalOf(err) == mq.NotFound {
		return nil, errNotFound // clients compare the whole body
	}
	return v, err
}

func putVHost(q *request) (any, error) {
	var v mqadmin.VHost
	if err := q.decode(&v, 0); err != nil {
		return nil, err
	}
	v.Name = q.vhost
	answer, err := q.put(getVHost, v.Model())
	if err == nil && v.IsProtected() {
		_, err = protectVHost(q)
	}
	return answer, err
}

func deleteVHost(q *request) (any, error) {
	_, err := ops.Invoke(q.ctx, q.Broker, mq.OpAlterVHost, mq.Topology.AlterVHost,
		mq.AlterVHost{VHost: mq.VHost{Name: q.vhost}, Delete: true})
	if mq.RefusalOf(err) == mq.Locked {
		return nil, problem(http.StatusPreconditionFailed, "precondition_failed", err.Error())
	}
	return noContent, err
}

func protectVHost(q *request) (any, error) {
	return noContent, q.Create(q.ctx, mq.DeletionProtection(q.vhost))
}

func unprotectVHost(q *request) (any, error) {
	return noContent, q.DeleteParameter(q.ctx, mq.DeletionProtection(q.vhost))
}
