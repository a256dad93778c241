package topology

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Each parameter is one entry of the kind registry.Parameter, so concurrent changes of two limits both take effect.
// This is a stored format:
//
//	VHost, Name  the parameter's name
//	Destination  its component
//	RoutingKey   the user of a limit
//	Value        JSON

func parameterEntry(p mq.Parameter) registry.Entry {
	k := keyOf(registry.Parameter, p.Name)
	k.Destination, k.RoutingKey = string(p.Component), p.User
	return registry.Entry{Key: k, Value: p.Value}
}

// ParameterOf decodes the entry of a parameter.
func ParameterOf(e registry.Entry) mq.Parameter {
	return mq.Parameter{Component: mq.Component(e.Destination), Name: nameOf(e.Key), User: e.RoutingKey, Value: e.Value}
}

// parameterNames has the valid names for each component but mq.GlobalParameter.
var parameterNames = map[mq.Component][]string{
	mq.VHostLimit: {mq.MaxConnections, mq.MaxQueues},
	mq.UserLimit:  {mq.MaxConnections, mq.MaxChannels},
	mq.VHostFlag:  {mq.ProtectedFromDeletion},
}

// pluginParameters are the global parameters with which RabbitMQ chooses the virtual host of an MQTT client.
var pluginParameters = []string{"mqtt_default_vhosts", "mqtt_port_to_vhost_mapping"}

// CheckParameter returns the refusal that storing a parameter gets in any state.
func CheckParameter(p mq.Parameter) error {
	if err := checkNames(tenancy.Local(p.Name.VHost), p.Name.Name, p.User); err != nil {
		return err
	}
	if problem := cmp.Or(nameProblem(p), valueProblem(p)); problem != "" {
		return mq.Refuse(mq.PreconditionFailed, "invalid parameter '%s': %s", p.Name.Name, problem)
	}
	return nil
}

func nameProblem(p mq.Parameter) string {
	ofTenant := p.Component == mq.UserLimit || p.Component == mq.GlobalParameter
	switch {
	case ofTenant && tenancy.Local(p.Name.VHost) != mq.DefaultVHost:
		return "it does not belong to a virtual host"
	case (p.Component == mq.UserLimit) != (p.User != ""):
		return "the limits of users need a user, and other parameters have none"
	case p.Component != mq.GlobalParameter:
		return oneOf(parameterNames[p.Component]...)(p.Name.Name)
	case p.Name.Name == "", p.Name.Name == mq.ClusterID:
		return "it cannot be set"
	case slices.Contains(pluginParameters, p.Name.Name):
		return "MQTT clients have no virtual hosts"
	}
	return ""
}

func valueProblem(p mq.Parameter) string {
	switch {
	case len(p.Value) > maxArgumentBytes:
		return "the value exceeds " + strconv.Itoa(maxArgumentBytes) + " bytes"
	case !json.Valid([]byte(p.Value)):
		return "it needs a value"
	case p.Component == mq.VHostFlag && p.Value != "true":
		return "expected true"
	case p.Name.Name == mq.ClusterName && !strings.HasPrefix(p.Value, `"`):
		return "expected a string"
	case p.Component == mq.VHostLimit, p.Component == mq.UserLimit:
		if _, err := strconv.ParseInt(p.Value, 10, 64); err != nil {
			return "expected an integer"
		}
	}
	return ""
}

// AlterParameter implements mq.Topology. Deleting a missing parameter succeeds.
func (t *Topology) AlterParameter(ctx context.Context, req mq.AlterParameter) (none struct{}, _ error) {
	verb, e := registry.Put, parameterEntry(req.Parameter)
	if req.Delete {
		verb, e.Value = registry.Delete, ""
	} else if err := CheckParameter(req.Parameter); err != nil {
		return none, err
	} else if err := t.requireLevel(feature.HostParameters, "a limit or parameter"); err != nil {
		return none, err
	}
	return none, t.attempt(ctx, e.VHost, func(ctx context.Context) error {
		if get(t, t.vhosts, e.VHost) == nil {
			return noVHost(e.VHost)
		}
		if get(t, t.parameters, e.Key) == e.Value { // a stored value is never empty
			return t.registry.Barrier(ctx)
		}
		return t.submit(ctx, verb, e)
	})
}

// DeleteUserLimits implements mq.UserLimits.
func (t *Topology) DeleteUserLimits(ctx context.Context, user string) error {
	if !t.registry.Exists() || t.route.Metadata.Latest().Level < feature.HostParameters {
		return nil
	}
	tenant, local := tenancy.Split(user)
	vhost := tenant.Qualify(mq.DefaultVHost)
	return t.attempt(ctx, vhost, func(ctx context.Context) error {
		for _, name := range parameterNames[mq.UserLimit] {
			p := mq.Parameter{Component: mq.UserLimit, Name: mq.Name{VHost: vhost, Name: name}, User: local}
			if t.parameter(p) == "" {
				continue
			}
			if err := t.submit(ctx, registry.Delete, parameterEntry(p)); err != nil {
				return err
			}
		}
		return nil
	})
}

// parameter returns the value that a parameter has in the copy, or "".
func (t *Topology) parameter(p mq.Parameter) string {
	return get(t, t.parameters, parameterEntry(p).Key)
}

func (t *Topology) describeParameters(vhost string) []mq.Parameter {
	entries := t.parameterEntries(vhost)
	slices.SortFunc(entries, func(a, b registry.Entry) int { return a.Compare(b.Key) })
	var list []mq.Parameter
	for _, e := range entries {
		list = append(list, ParameterOf(e))
	}
	return list
}

func (t *Topology) parameterEntries(vhost string) (entries []registry.Entry) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for k, value := range t.parameters {
		if inScope(vhost, k.VHost) {
			entries = append(entries, registry.Entry{Key: k, Value: value})
		}
	}
	return entries
}
