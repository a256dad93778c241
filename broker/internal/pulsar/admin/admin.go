// Package admin maps Pulsar's tenants, namespaces, topics and schemas to those of Flotilla, for both Pulsar listeners.
//
// Methods take the caller's broker, so its ACLs apply. A missing tenant, namespace or topic is
// api.CodeUnknownTopicOrPartition.
package admin

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// CodeNotEmpty refuses to delete a tenant with namespaces, or a namespace with topics.
const CodeNotEmpty = api.CodeGroupSubscribedToTopic

// parsingMax is how many requests of one listener parse or compare schemas at once.
const parsingMax = 2

// Service stores nothing of its own.
type Service struct {
	// BatchBytes is max.message.bytes of a new topic.
	BatchBytes int

	front   *server.Server
	host    server.Host
	parsing chan struct{} // a semaphore
}

// New returns the service of a listener.
func New(front *server.Server, host server.Host) *Service {
	return &Service{min(batchBytes, host.MaxMessageBytes), front, host, make(chan struct{}, parsingMax)}
}

// Enter returns the caller's broker if the caller may use the tenant, and the principal for server.AdmitTenant.
func (s *Service) Enter(ctx context.Context, caller api.Caller, tenant string) (api.Broker, api.Principal, error) {
	b := s.front.Access(caller)
	_, err := s.enter(ctx, b, tenant)
	return b, caller.Principal, err
}

// scope is a Pulsar tenant as one caller reaches it.
type scope struct {
	key tenancy.Key
	// visited is key for an operator from the default tenant, who uses stored names. Otherwise it is tenancy.Default.
	visited tenancy.Key
	// prefix is the tenant in the names of topics and namespaces. It is Public except for a prefix tenant.
	prefix string
}

func (sc scope) topic(n Name) string {
	n.Tenant = sc.prefix
	return n.stored()
}

// object is the name of a namespace in the catalog.
func (sc scope) object(namespace string) string { return sc.key.Qualify(sc.prefix + "/" + namespace) }

func (s *Service) enter(ctx context.Context, b api.Broker, tenant string) (scope, error) {
	own := tenancy.OfCaller(callerOf(b))
	if tenant == Public || own != tenancy.Default && tenant == own.Name() {
		return scope{key: own, prefix: Public}, nil
	}
	if own == tenancy.Default {
		current := b.SyncMetadata(ctx)
		if e, err := prefixTenants.Get(s.clusterObjects(), tenant); err != nil || e.Version != 0 {
			return scope{prefix: tenant}, err
		}
		if b.MayAlterCluster(ctx) == nil {
			t, err := findTenant(ctx, b, tenant)
			return scope{key: t.Key, visited: t.Key, prefix: Public}, unlessStale(current, err)
		}
	}
	if s.front.Refused != nil {
		s.front.Refused(*callerOf(b), api.OpDescribe, api.ResourceTopic, fmt.Sprintf("%s%.100s", scheme, tenant))
	}
	return scope{}, api.Errorf(api.CodeTopicNotAuthorized, "this user has no access to tenant %.100q", tenant)
}

func callerOf(b api.Broker) *api.Caller {
	if b, ok := b.(interface{ Caller() *api.Caller }); ok {
		return b.Caller()
	}
	return &api.Caller{}
}

func (s *Service) clusterObjects() catalog.Objects {
	return s.host.LocalCatalog().Of(catalog.Cluster())
}

// OpAlterNamespace creates, changes or deletes a namespace.
var OpAlterNamespace = ops.Declare(applyChange, &ops.Op{Name: "AlterNamespace",
	Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.InContext, Audited: true})

// change writes a namespace or a prefix tenant, under its stored name.
type change struct{ api.ObjectWrite }

// Target names the object in the audit log.
func (c change) Target() string { return c.Name }

func write(ctx context.Context, b api.Broker, w api.ObjectWrite) error {
	_, err := ops.Invoke(ctx, b, OpAlterNamespace, applyChange, change{w})
	return err
}

func applyChange(b api.Configs, ctx context.Context, c change) (none struct{}, _ error) {
	if own := tenancy.FromContext(ctx); own != tenancy.Default && own != tenancy.Of(c.Name) {
		return none, api.Errorf(api.CodeClusterNotAuthorized, "the users of a tenant can change only its namespaces")
	}
	return none, b.AlterBroker(ctx,
		api.AlterBrokerRequest{Broker: api.NoBroker, Objects: []api.ObjectWrite{c.ObjectWrite}})
}

func notFound(format string, args ...any) error {
	return api.Errorf(api.CodeUnknownTopicOrPartition, format, args...)
}

// Missing reports whether an error is about a tenant, namespace or topic that does not exist.
func Missing(err error) bool { return err != nil && api.CodeOf(err) == api.CodeUnknownTopicOrPartition }
