package rabbithttp

import (
	"encoding/json"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
)

// parameters lists the runtime parameters of the component and the virtual host in the path.
func parameters(q *request) ([]object, error) {
	d, err := q.Topology(q.ctx, q.vhost)
	component := q.PathValue("component")
	list := slices.DeleteFunc(mqadmin.RuntimeParameters(d),
		func(p mqadmin.Parameter) bool { return component != "" && p.Component != component })
	return mqadmin.Map(list, func(p mqadmin.Parameter) object {
		return object{"component": p.Component, "vhost": p.VHost, "name": p.Name, "value": p.Value}
	}), err
}

// parameter reads the parameter that the path names, with the value in the body.
func (q *request) parameter() (mqadmin.Parameter, error) {
	var body struct{ Value json.RawMessage }
	err := q.decode(&body, 0)
	return mqadmin.Parameter{Component: q.PathValue("component"), VHost: q.vhost, Name: q.PathValue("name"),
		Value: body.Value}, err
}

func putParameter(q *request) (any, error) {
	p, err := q.parameter()
	if err != nil {
		return nil, err
	}
	switch p.Component {
	case mqadmin.OperatorPolicyComponent:
		policy, err := p.OperatorPolicy()
		if err != nil {
			return nil, err
		}
		return operatorPolicies.store(q, policy)
	case mqadmin.VHostLimitsComponent:
		limits, err := p.Limits()
		if err != nil {
			return nil, err
		}
		answer := q.putStatus(one(parameters))
		return answer, q.replaceVHostLimits(limits)
	}
	return nil, badRequest("the component %.100q is not supported", p.Component)
}

// deleteParameter is for a parameter that exists.
func deleteParameter(q *request) (any, error) {
	if q.PathValue("component") == mqadmin.OperatorPolicyComponent {
		return operatorPolicies.delete(q)
	}
	return noContent, q.replaceVHostLimits(nil)
}

func globalParameters(q *request) ([]object, error) {
	d, err := q.Topology(q.ctx, mq.DefaultVHost)
	return mqadmin.Map(q.GlobalParameters(d), func(p mqadmin.Parameter) object {
		return object{"name": p.Name, "value": p.Value}
	}), err
}

func putGlobalParameter(q *request) (any, error) {
	p, err := q.parameter()
	if err != nil {
		return nil, err
	}
	return q.put(one(globalParameters), p.Global())
}

func deleteGlobalParameter(q *request) (any, error) {
	p := mqadmin.Parameter{Name: q.PathValue("name")}
	if p.Name == mq.ClusterID {
		return nil, badRequest("%s cannot be deleted", p.Name)
	}
	return noContent, q.DeleteParameter(q.ctx, p.Global())
}

// globalValue returns the value of a global parameter, or nil.
func (q *request) globalValue(d mq.Definitions, name string) json.RawMessage {
	for _, p := range q.GlobalParameters(d) {
		if p.Name == name {
			return p.Value
		}
	}
	return nil
}

func clusterName(q *request) (any, error) {
	d, err := q.Topology(q.ctx, mq.DefaultVHost)
	return object{"name": q.globalValue(d, mq.ClusterName)}, err
}

func putClusterName(q *request) (any, error) {
	var body struct{ Name json.RawMessage }
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	return noContent, q.Create(q.ctx, mqadmin.Parameter{Name: mq.ClusterName, Value: body.Name}.Global())
}
