package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const tenantNamespacesMax = 1000

// Namespace is a namespace as one caller has found it. Its policies are those of that moment.
type Namespace struct {
	Policies Policies

	scope
	service      *Service
	broker       api.Broker
	tenant, name string
	version      uint64
}

// Namespace finds a namespace. The default namespace needs no creation, except in a prefix tenant.
func (s *Service) Namespace(ctx context.Context, b api.Broker, tenant, name string) (*Namespace, error) {
	// Another broker may just have changed a policy. Without a metadata leader, what is known stays in use.
	current := b.SyncMetadata(ctx)
	sc, err := s.enter(ctx, b, tenant)
	if err != nil {
		return nil, err
	}
	e, err := namespaces.Get(s.clusterObjects(), sc.object(name))
	if err == nil && e.Version == 0 && (sc.prefix != Public || name != DefaultNamespace) {
		return nil, unlessStale(current, notFound("namespace %.100s/%.100s does not exist", tenant, name))
	}
	return &Namespace{e.Value, sc, s, b, tenant, name, e.Version}, err
}

// unlessStale makes a missing name retriable if the metadata may be old.
func unlessStale(current bool, err error) error {
	if !current && Missing(err) {
		return api.Errorf(api.CodeControllerNotAvailable, "the cluster's metadata is not available")
	}
	return err
}

// Namespaces lists the namespaces of a tenant, without the tenant's name.
func (s *Service) Namespaces(ctx context.Context, b api.Broker, tenant string) ([]string, error) {
	sc, err := s.enter(ctx, b, tenant)
	if err != nil {
		return nil, err
	}
	names := s.namespacesOf(sc)
	if at, found := slices.BinarySearch(names, DefaultNamespace); !found && tenant == Public {
		names = slices.Insert(names, at, DefaultNamespace)
	}
	return names, nil
}

func (s *Service) namespacesOf(sc scope) (names []string) {
	prefix := sc.object("")
	for _, o := range s.clusterObjects() {
		if name, ok := strings.CutPrefix(o.Name, prefix); ok && o.Kind == namespaces.Name {
			names = append(names, name)
		}
	}
	return names
}

// CreateNamespace creates a namespace. CodeDuplicateResource.
func (s *Service) CreateNamespace(ctx context.Context, b api.Broker, tenant, name string, p Policies) error {
	sc, err := s.enter(ctx, b, tenant)
	if err = cmp.Or(err, checkEntity("namespace", name), s.checkPolicies(p)); err != nil {
		return err
	}
	switch names := s.namespacesOf(sc); {
	case slices.Contains(names, name), tenant == Public && name == DefaultNamespace:
		return api.Errorf(api.CodeDuplicateResource, "namespace %s/%s already exists", tenant, name)
	case len(names) >= tenantNamespacesMax:
		return api.Errorf(api.CodePolicyViolation, "a tenant can have at most %d namespaces", tenantNamespacesMax)
	}
	return write(ctx, b, namespaces.Put(sc.object(name), p).If(0))
}

// Delete deletes the namespace. CodeNotEmpty.
func (ns *Namespace) Delete(ctx context.Context) error {
	if err := ns.broker.MayAlterCluster(ctx); err != nil {
		return err
	}
	if ns.tenant == Public && ns.name == DefaultNamespace {
		return api.Errorf(api.CodePolicyViolation, "the namespace public/default cannot be deleted")
	}
	if len(ns.AllNames()) > 0 {
		return api.Errorf(CodeNotEmpty, "namespace %s/%s still has topics", ns.tenant, ns.name)
	}
	return write(ctx, ns.broker, namespaces.Delete(ns.object(ns.name)))
}

// SetPolicies stores the policies, and then gives a new retention to the Pulsar topics without their own. After a
// failure between the two, setting the retention again completes the change.
func (ns *Namespace) SetPolicies(ctx context.Context, p Policies) error {
	if err := ns.service.checkPolicies(p); err != nil {
		return err
	}
	err := write(ctx, ns.broker, namespaces.Put(ns.object(ns.name), p).If(ns.version))
	if err != nil || p.Retention == ns.Policies.Retention {
		return err
	}
	set, unset := p.Retention.settings()
	for _, n := range ns.AllNames() {
		t, err := ns.find(n)
		if err == nil && !t.foreign && !n.NonPersistent && t.Own.Retention == nil {
			_, err = ns.broker.AlterTopic(ctx, api.AlterTopicRequest{Name: t.Topic, Set: set, Unset: unset})
		}
		if err != nil && !Missing(err) {
			return err
		}
	}
	return nil
}

// AllNames includes the topics that the caller may not see.
func (ns *Namespace) AllNames() []Name {
	var stored []string
	for _, t := range ns.service.host.Unchecked.Metadata(nil).Topics {
		stored = append(stored, t.Name)
	}
	return ns.Names(stored)
}

// Names converts the stored names of topics, and leaves out those of other namespaces.
func (ns *Namespace) Names(stored []string) (names []Name) {
	for _, name := range stored {
		key, topic := tenancy.Split(name)
		if n, ok := nameOf(topic); ok && key == ns.key && n.Tenant == ns.prefix && n.Namespace == ns.name {
			n = n.expanded(ns.service.host.LocalCatalog(), name)
			n.Tenant = ns.tenant
			names = append(names, n)
		}
	}
	slices.SortFunc(names, func(a, b Name) int { return cmp.Compare(a.Local, b.Local) })
	return names
}

// Topics lists the topics that the caller may describe.
func (ns *Namespace) Topics(d Domains) (topics []Topic) {
	for _, n := range ns.AllNames() {
		if t, visible := ns.Visible(n); visible && d.Has(n) {
			topics = append(topics, t)
		}
	}
	return topics
}

// Visible returns a topic if it exists and the caller may describe it. It logs no refusal.
func (ns *Namespace) Visible(n Name) (Topic, bool) {
	allowed := ns.broker.AuthorizedOperations(api.ResourceTopic, ns.visited.Qualify(ns.topic(n)))
	if parsed, _ := ParseTopic(n.String()); parsed != n || allowed&(1<<api.OpDescribe) == 0 {
		return Topic{}, false
	}
	t, err := ns.find(n)
	return t, err == nil
}

func (ns *Namespace) topicObject(n Name) (catalog.Entry[topicObject], error) {
	return topicObjects.Get(ns.objectsOf(n), "")
}

func (ns *Namespace) objectsOf(n Name) catalog.Objects {
	return ns.service.host.LocalCatalog().Of(catalog.Topic(ns.key.Qualify(ns.topic(n))))
}
