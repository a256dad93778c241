package readers

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

func TestAccess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	if err == nil {
		err = ca.IssueBroker(filepath.Join(dir, "1"), "1", nil, time.Hour)
	}
	if err != nil {
		t.Fatal(err)
	}
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(dir, "1"), []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	}})
	s := suite{t, c, c.Broker(1), newAdmin(t, c, client.WithTLSDir(filepath.Join(dir, "1")))}
	sc := s.newScene("t")
	sc.checkVisibility()
	sc.checkPermissions()
	sc.checkTenants()
}

var (
	resourceTypes = map[string]api.ResourceType{"topic": api.ResourceTopic, "group": api.ResourceGroup,
		"cluster": api.ResourceCluster}
	operations = map[string]api.Operation{"read": api.OpRead, "describe": api.OpDescribe, "delete": api.OpDelete,
		"alter": api.OpAlter, "alter-configs": api.OpAlterConfigs, "describe-configs": api.OpDescribeConfigs}
)

func (s suite) allow(acl api.ACL) {
	s.Helper()
	acl.Permission = api.Allow
	s.must(errors.Join(s.b.CreateACLs(s.Context(), []api.ACL{acl})...))
}

// as returns the broker of a new user with permissions such as "group:read", on the topic and the reader's group.
func (s scene) as(reader string, permissions ...string) api.Broker {
	s.Helper()
	user := api.Principal{Type: api.UserPrincipal, Name: reader + "." + strings.Join(permissions, ".")}
	for _, p := range permissions {
		resource, operation, _ := strings.Cut(p, ":")
		name := map[string]string{"topic": s.topic, "group": reader, "cluster": api.ClusterName}[resource]
		s.allow(api.ACL{Type: resourceTypes[resource], Name: name, Host: "*",
			Pattern: api.PatternLiteral, Principal: user.String(), Operation: operations[operation]})
	}
	return inspect.Of(s.b).Access("grpc")(api.Caller{Principal: user})
}

func (s suite) wantNames(b api.Broker, topic, want string) {
	s.Helper()
	list, err := readers.Of(s.Context(), b, readers.ListRequest{Topic: topic})
	var names []string
	for _, r := range list.Readers {
		names = append(names, r.Name)
	}
	if got := strings.Join(names, " "); err != nil || got != want {
		s.Errorf("the caller sees %q, %v; want %q", got, err, want)
	}
}

func (s scene) checkVisibility() {
	_, err := readers.Of(s.Context(), s.as("t-group", "group:read"), readers.ListRequest{Topic: "t"})
	if !ops.IsRefusal(err) {
		s.Errorf("a list without a permission on the topic: %v", err)
	}
	s.wantNames(s.as("t-group", "topic:describe"), "t", "t-pulsar t")
	s.wantNames(s.as("t-group", "topic:describe", "group:describe"), "t", "t-group t-pulsar t")
	s.wantNames(s.as("t-named", "topic:describe", "group:describe"), "t", "t-pulsar t t-named")
	s.wantNames(s.as("t", "topic:describe", "topic:describe-configs"), "t", "t-kinesis t-pulsar t")
	s.wantNames(s.as("t", "topic:describe", "cluster:describe"), "t", "t-mqtt "+s.shared()+" t-pulsar t")
}

// checkPermissions shows that each permission of an action is needed, and that together they are enough.
func (s scene) checkPermissions() {
	const reset, pause = "topic:read group:read", "topic:read group:describe group:alter-configs"
	for _, c := range []struct {
		kind   readers.Kind
		name   string
		action readers.Action
		needs  string
	}{
		{readers.ConsumerGroup, "t-group", readers.Reset, reset},
		{readers.ConsumerGroup, "t-group", readers.Delete, "topic:read group:delete"},
		{readers.Queue, "t", readers.Reset, "topic:read topic:delete"},
		{readers.Queue, "t", readers.Pause, "topic:describe topic:alter-configs"},
		{readers.Queue, "t", readers.Resume, "topic:describe topic:alter-configs"},
		{readers.Subscription, "t-named", readers.Reset, reset},
		{readers.Subscription, "t-named", readers.Pause, pause},
		{readers.Subscription, "t-named", readers.Resume, pause},
		{readers.Subscription, "t-named", readers.Delete, "topic:read group:delete"},
		{readers.PubSubSubscription, "t-pubsub", readers.Reset, reset},
		{readers.PubSubSubscription, "t-pubsub", readers.Pause, pause},
		{readers.PubSubSubscription, "t-pubsub", readers.Delete, "topic:read group:delete group:alter-configs"},
		{readers.PulsarSubscription, "t-pulsar", readers.Reset, reset},
		{readers.PulsarSubscription, "t-pulsar", readers.Delete, reset},
		{readers.KinesisConsumer, "t-kinesis", readers.Delete, "topic:describe topic:alter-configs"},
		{readers.MQTTSession, "t-mqtt", readers.Delete, "topic:describe cluster:alter"},
	} {
		req := readers.AlterRequest{Topic: "t", Kind: c.kind, Name: c.name, Action: c.action,
			To: api.Position{Kind: api.PositionLatest}}
		needs := strings.Fields(c.needs)
		for i, lacking := range needs {
			resource, _, _ := strings.Cut(lacking, ":")
			has := slices.Delete(slices.Clone(needs), i, i+1)
			if !strings.HasSuffix(lacking, ":describe") {
				has = append(has, resource+":describe")
			}
			if _, err := readers.Alter(s.Context(), s.as(c.name, has...), req); !ops.IsRefusal(err) {
				s.Errorf("%s of %s without %s: %v", c.action, c.name, lacking, err)
			}
		}
		if c.kind == readers.PubSubSubscription { // another kind's permissions must not do
			other := req
			other.Kind = readers.Subscription
			_, err := readers.Alter(s.Context(), s.as(c.name, needs...), other)
			if err == nil || api.CodeOf(err) != api.CodeUnknownGroup {
				s.Errorf("%s of %s as another kind: %v", c.action, c.name, err)
			}
		}
		if _, err := readers.Alter(s.Context(), s.as(c.name, needs...), req); err != nil {
			s.Errorf("%s of %s with %s: %v", c.action, c.name, c.needs, err)
		}
	}
}

// checkTenants gives a tenant the names that the default tenant has.
func (s scene) checkTenants() {
	s.ok(s.admin.CreateTenant(s.Context(), client.TenantSpec{Name: "acme"}))
	acme := s.state().Tenants["acme"].Key
	for resource, name := range map[api.ResourceType]string{api.ResourceTopic: "*", api.ResourceGroup: "*",
		api.ResourceCluster: api.ClusterName} {
		s.allow(acme.QualifyACL(api.ACL{Type: resource, Name: name, Host: "*",
			Pattern: api.PatternLiteral, Principal: "User:ada", Operation: api.OpAll}))
	}
	ada := inspect.Of(s.b).Access("grpc")(api.Caller{
		Principal: api.Principal{Type: api.UserPrincipal, Name: acme.Qualify("ada")}})
	if _, err := readers.Of(s.Context(), ada, readers.ListRequest{Topic: "t"}); api.CodeOf(err) !=
		api.CodeUnknownTopicOrPartition {
		s.Errorf("another tenant's topic: %v", err)
	}
	s.ok(ada.CreateTopic(s.Context(),
		api.CreateTopicRequest{Name: "t", Partitions: 3, Settings: map[string]string{"queue": "true"}}))
	s.must(ada.SeekQueue(s.Context(), s.ref("as-queue"), api.QueuePosition{Kind: api.PositionEarliest}))
	scene{s.suite, acme.Qualify("t")}.createCursor("cursor")
	s.wantNames(ada, "t", "cursor t t-as-queue")
	s.ok(readers.Alter(s.Context(), ada,
		readers.AlterRequest{Topic: "t", Kind: readers.Subscription, Name: "t-as-queue", Action: readers.Pause}))
	s.ok(readers.Alter(s.Context(), ada,
		readers.AlterRequest{Topic: "t", Kind: readers.PulsarSubscription, Name: "cursor", Action: readers.Delete}))
	s.await(acme.Qualify("t"), "", "queue "+acme.Qualify("t")+" any 0 0 -1",
		"subscription "+acme.Qualify("t-as-queue")+" any 0 0 -1 paused")
	s.await("t", "t-as-queue", "subscription t-as-queue any 12 0 -1")
}
