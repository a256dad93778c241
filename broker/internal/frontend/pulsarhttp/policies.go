package pulsarhttp

import (
	"cmp"
	"maps"
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
)

type policies = admin.Policies

const undefinedStrategy = "UNDEFINED"

func policyRoutes() []route {
	return slices.Concat(
		backlogRoutes(),
		field("deduplication", "deduplicationEnabled", nil, func(p *policies) **bool { return &p.Deduplicate }),
		field("retention", "retention", nil, func(p *policies) **admin.Retention { return &p.Retention }),
		field("autoTopicCreation", "", nil, func(p *policies) **admin.AutoCreation { return &p.AutoCreation }),
		field("isAllowAutoUpdateSchema", "", new(true), func(p *policies) **bool { return &p.SchemaAutoUpdate }),
		field("schemaValidationEnforced", "schemaValidationEnforced", new(false),
			func(p *policies) **bool { return &p.SchemaRequired }),
		field("schemaCompatibilityStrategy", "schemaCompatibilityStrategy", new(undefinedStrategy),
			func(p *policies) **string { return &p.Compatibility }),
		policy{func(p *policies) any { return orEmpty(p.Properties) }, editProperties}.routes("properties", "properties"),
	)
}

// policy reads and changes a part of the policies.
type policy struct {
	get  func(*policies) any
	edit func(*request, *policies) error
}

// field returns the routes of a policy that is replaced as a whole. fallback is shown while it is not set.
func field[T any](ofNamespace, ofTopic string, fallback *T, at func(*policies) **T) []route {
	return replaced(fallback, at).routes(ofNamespace, ofTopic)
}

func replaced[T any](fallback *T, at func(*policies) **T) policy {
	return policy{
		get: func(p *policies) any { return cmp.Or(*at(p), fallback) },
		edit: func(q *request, p *policies) error {
			if *at(p) = nil; q.Method == http.MethodDelete {
				return nil
			}
			if err := q.decode(at(p)); err != nil {
				return err
			}
			if err := cmp.Or(p.Retention.Validate(), p.Persistence.Validate()); err != nil { // other policies get 412
				return refuse(http.StatusBadRequest, "%v", err)
			}
			return nil
		},
	}
}

func editProperties(q *request, p *policies) error {
	p.Properties = maps.Clone(p.Properties)
	switch key := q.URL.Query().Get("key"); {
	case q.Method != http.MethodDelete:
		return q.decode(&p.Properties)
	case key != "":
		delete(p.Properties, key)
	default:
		p.Properties = nil
	}
	return nil
}

// normalized removes an undefined strategy. Pulsar reads every unknown name as that.
func normalized(p policies) policies {
	if p.Compatibility != nil && !admin.IsStrategy(*p.Compatibility) {
		p.Compatibility = nil
	}
	return p
}

func (p policy) routes(ofNamespace, ofTopic string) (list []route) {
	add := func(path string, get, set handler) {
		list = append(list, route{"GetPolicy", "GET" + path, get})
		for _, method := range []string{"POST", "PUT", "DELETE"} {
			list = append(list, route{"SetPolicy", method + path, retried(set)})
		}
	}
	add(namespacePath+"/"+ofNamespace, onNamespace(p.ofNamespace), onNamespace(p.setOnNamespace))
	if ofTopic != "" {
		add(topicPath+"/"+ofTopic, onTopic(p.ofTopic), onTopic(p.setOnTopic))
	}
	return list
}

func (p policy) ofNamespace(_ *request, ns *admin.Namespace) (any, error) {
	return p.get(&ns.Policies), nil
}

func (p policy) setOnNamespace(q *request, ns *admin.Namespace) (any, error) {
	next := ns.Policies
	if err := p.edit(q, &next); err != nil {
		return nil, err
	}
	return nil, ns.SetPolicies(q.ctx, normalized(next))
}

func (p policy) ofTopic(q *request, t *admin.Topic) (any, error) {
	settings, err := q.broker.TopicSettings(q.ctx, t.Topic) // also for its permission
	if q.flag("applied") {
		return p.get(new(t.Applied.WithDefaults(settings))), err
	}
	value := p.get(&t.Own)
	if strategy, ok := value.(*string); ok && *strategy == undefinedStrategy { // only namespaces show this name
		value = (*string)(nil)
	}
	return value, err
}

func (p policy) setOnTopic(q *request, t *admin.Topic) (any, error) {
	if t.Name.Partition >= 0 {
		return nil, errPartition
	}
	next := t.Own
	if err := p.edit(q, &next); err != nil {
		return nil, err
	}
	return nil, t.SetPolicies(q.ctx, normalized(next))
}
