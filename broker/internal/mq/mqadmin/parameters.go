package mqadmin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The components of the runtime parameters that are supported. The limits of a virtual host are one parameter with the
// name LimitsName.
const (
	OperatorPolicyComponent = "operator_policy"
	VHostLimitsComponent    = string(mq.VHostLimit)
	LimitsName              = "limits"
)

// Parameter is the JSON of a runtime parameter, or without a component that of a global parameter. The values of
// shovels and upstreams have passwords, so errors and reports never quote a value.
type Parameter struct {
	Component string          `json:"component,omitempty"`
	VHost     string          `json:"vhost,omitempty"`
	Name      string          `json:"name"`
	Value     json.RawMessage `json:"value"`
}

// Limits has the limits of one virtual host or user, by name.
type Limits map[string]json.RawMessage

// UnmarshalJSON implements json.Unmarshaler.
func (l *Limits) UnmarshalJSON(text []byte) error {
	fields, err := fieldsOf(text)
	*l = fields
	return err
}

// fieldsOf reads an object. Some releases of RabbitMQ export one as a list of pairs of a name and a value.
func fieldsOf(text []byte) (map[string]json.RawMessage, error) {
	if len(text) > MaxTableBytes {
		return nil, invalid("a value has %d bytes; the limit is %d", len(text), MaxTableBytes)
	}
	fields := map[string]json.RawMessage{}
	if json.Unmarshal(text, &fields) == nil {
		return fields, nil
	}
	var pairs [][2]json.RawMessage
	err := json.Unmarshal(text, &pairs)
	for _, pair := range pairs {
		var name string
		err = cmp.Or(err, json.Unmarshal(pair[0], &name))
		fields[name] = pair[1]
	}
	if err != nil {
		return nil, invalid("a value must be a JSON object")
	}
	return fields, nil
}

// Model converts the limits, in order of their names. With a user, vhost must be mq.DefaultVHost.
func (l Limits) Model(vhost, user string) []mq.Parameter {
	component := mq.VHostLimit
	if user != "" {
		component = mq.UserLimit
	}
	return Map(slices.Sorted(maps.Keys(l)), func(name string) mq.Parameter {
		return mq.Parameter{Component: component, Name: mq.Name{VHost: vhost, Name: name}, User: user,
			Value: string(l[name])}
	})
}

// VHostLimits returns the limits by virtual host.
func VHostLimits(d mq.Definitions) map[string]Limits {
	return groupLimits(d, func(p mq.Parameter) (string, bool) { return p.Name.VHost, p.Component == mq.VHostLimit })
}

// UserLimits returns the limits by user, for the caller's tenant.
func UserLimits(d mq.Definitions) map[string]Limits {
	return groupLimits(d, func(p mq.Parameter) (string, bool) {
		return p.User, p.Component == mq.UserLimit && p.Name.VHost == mq.DefaultVHost
	})
}

func groupLimits(d mq.Definitions, holderOf func(mq.Parameter) (holder string, selected bool)) map[string]Limits {
	groups := map[string]Limits{}
	for _, p := range d.Parameters {
		if holder, selected := holderOf(p); selected {
			if groups[holder] == nil {
				groups[holder] = Limits{}
			}
			groups[holder][p.Name.Name] = json.RawMessage(p.Value)
		}
	}
	return groups
}

// ProtectedVHosts returns the virtual hosts that are protected from deletion.
func ProtectedVHosts(d mq.Definitions) map[string]bool {
	protected := map[string]bool{}
	for _, p := range d.Parameters {
		if p == mq.DeletionProtection(p.Name.VHost) {
			protected[p.Name.VHost] = true
		}
	}
	return protected
}

// toJSON is for values that cannot fail to encode.
func toJSON(value any) json.RawMessage {
	text, _ := json.Marshal(value)
	return text
}

// RuntimeParameters lists operator policies and the limits of virtual hosts as RabbitMQ stores them.
func RuntimeParameters(d mq.Definitions) []Parameter {
	list := []Parameter{}
	for _, p := range d.Policies {
		if p.Operator {
			list = append(list, Parameter{OperatorPolicyComponent, p.Name.VHost, p.Name.Name, toJSON(map[string]any{
				"pattern": p.Pattern, "apply-to": p.ApplyTo, "priority": p.Priority, "definition": Table(p.Definition),
			})})
		}
	}
	limits := VHostLimits(d)
	for _, vhost := range slices.Sorted(maps.Keys(limits)) {
		list = append(list, Parameter{VHostLimitsComponent, vhost, LimitsName, toJSON(limits[vhost])})
	}
	return list
}

// GlobalParameters lists the global parameters of the caller's tenant, in order of their names. Until the cluster gets
// a name, its ID stands for that.
func (a Admin) GlobalParameters(d mq.Definitions) []Parameter {
	id := toJSON(a.Broker.Metadata([]string{}).ClusterID)
	values := map[string]json.RawMessage{mq.ClusterName: id, mq.ClusterID: id}
	for _, p := range d.Parameters {
		if p.Component == mq.GlobalParameter && p.Name.VHost == mq.DefaultVHost {
			values[p.Name.Name] = json.RawMessage(p.Value)
		}
	}
	return Map(slices.Sorted(maps.Keys(values)), func(name string) Parameter {
		return Parameter{Name: name, Value: values[name]}
	})
}

// Global converts a global parameter.
func (p Parameter) Global() mq.Parameter {
	var value bytes.Buffer
	_ = json.Compact(&value, p.Value) // it fails only for a missing value, which the broker refuses
	return mq.Parameter{Component: mq.GlobalParameter, Name: mq.Name{VHost: mq.DefaultVHost, Name: p.Name},
		Value: value.String()}
}

// OperatorPolicy converts a parameter of OperatorPolicyComponent.
func (p Parameter) OperatorPolicy() (Policy, error) {
	fields, err := fieldsOf(p.Value)
	if err != nil {
		return Policy{}, err
	}
	definition, err := fieldsOf(fields["definition"])
	if err != nil {
		return Policy{}, invalid("an operator policy needs a definition")
	}
	fields["definition"] = toJSON(definition)
	var policy Policy
	if json.Unmarshal(toJSON(fields), &policy) != nil || policy.Pattern == nil {
		return Policy{}, invalid("an operator policy needs a pattern, a valid definition, and an integer as its priority")
	}
	policy.VHost, policy.Name, policy.Operator = p.VHost, p.Name, true
	return policy, nil
}

// Limits converts a parameter of VHostLimitsComponent.
func (p Parameter) Limits() (Limits, error) {
	if p.Name != LimitsName {
		return nil, invalid("the limits of a virtual host must have the name %q", LimitsName)
	}
	return fieldsOf(p.Value)
}

// Check returns the refusal that an argument of Create gets in any state.
func (a Admin) Check(ctx context.Context, object any) error {
	_, err := Retry(ctx, a, OpCheckDefinition, Checker.CheckDefinition, object)
	return err
}

// DeleteParameter succeeds if the parameter is missing. It ignores the value.
func (a Admin) DeleteParameter(ctx context.Context, p mq.Parameter) error {
	_, err := Retry(ctx, a, mq.OpAlterParameter, mq.Topology.AlterParameter, mq.AlterParameter{Parameter: p, Delete: true})
	return err
}

// parameterSteps returns the steps for limits, protections and global parameters. It leaves out the parameters that
// identify the old cluster. A file can repeat the limits of a virtual host in several places.
func parameterSteps(f *File) (steps []step) {
	list := f.limits
	for _, v := range f.VHosts {
		list = append(list, v.Limits.Model(v.Name, "")...)
		if v.IsProtected() {
			list = append(list, mq.DeletionProtection(v.Name))
		}
	}
	for _, u := range f.Users {
		list = append(list, u.Limits.Model(mq.DefaultVHost, u.Name)...)
	}
	list = append(list, Map(f.Globals, Parameter.Global)...)
	seen := map[mq.Parameter]bool{}
	for _, p := range list {
		if !seen[p] && !p.IdentifiesCluster() {
			steps = append(steps, step{parameterID(p), p, []id{vhostID(p.Name.VHost)}})
		}
		seen[p] = true
	}
	return steps
}

func parameterID(p mq.Parameter) id {
	switch p.Component {
	case mq.GlobalParameter:
		return id{kindGlobal, "", p.Name.Name}
	case mq.UserLimit:
		return id{"user limit", "", p.User + " (" + p.Name.Name + ")"}
	case mq.VHostFlag:
		return id{"vhost flag", p.Name.VHost, p.Name.Name}
	}
	return id{"vhost limit", p.Name.VHost, p.Name.Name}
}

// expandParameters moves operator policies and the limits of virtual hosts out of f.Parameters. place gives a parameter
// its virtual host.
func (f *File) expandParameters(place func(vhost *string, section string, i int)) error {
	var unsupported []Parameter
	for i, p := range f.Parameters {
		var err error
		switch p.Component {
		case OperatorPolicyComponent:
			place(&p.VHost, "parameters", i)
			var policy Policy
			policy, err = p.OperatorPolicy()
			f.Policies = append(f.Policies, policy)
		case VHostLimitsComponent:
			place(&p.VHost, "parameters", i)
			var limits Limits
			limits, err = p.Limits()
			f.limits = append(f.limits, limits.Model(p.VHost, "")...)
		default:
			unsupported = append(unsupported, p)
		}
		if err != nil {
			return invalid("entry %d of parameters: %v", i+1, err)
		}
	}
	f.Parameters = unsupported
	if len(f.Limits) > 0 {
		var vhost string
		place(&vhost, "limits", 0)
		f.limits = append(f.limits, f.Limits.Model(vhost, "")...)
	}
	return nil
}
