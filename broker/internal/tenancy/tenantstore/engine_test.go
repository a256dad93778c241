package tenantstore_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/acl"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
)

var credentials = []api.NewCredential{{Mechanism: api.ScramSHA256, Iterations: 4096, Salt: []byte("s"),
	SaltedPassword: []byte("p")}}

func TestTenants(t *testing.T) {
	t.Parallel()
	c := start(t, 2, func(*broker.Config) {})
	for name, test := range map[string]func(*testing.T){
		"requests": c.requests, "partitions": c.partitions, "permissions": c.permissions, "groups": c.groups,
		"dead letters": c.deadLetters, "vhosts": c.vhosts, "certificates": c.certificates,
	} {
		t.Run(name, test)
	}
}

func (c *cluster) requests(t *testing.T) {
	ctx, b := t.Context(), c.Broker(1)
	refused(t, try(new(tenantstore.Engine).Create(ctx, tenancy.CreateRequest{Name: "a"})).err, api.CodePolicyViolation)
	c.tenant(t, "taken")
	for _, req := range []tenancy.CreateRequest{{}, {Name: "taken"}, {Name: "default"}, {Name: "a.b"},
		{Name: strings.Repeat("a", 33)}, {Name: "a", Limits: tenancy.Limits{Connections: -1}}} {
		refused(t, try(c.engine.Create(ctx, req)).err, api.CodeInvalidRequest)
	}
	refused(t, b.AlterUser(ctx, api.AlterUserRequest{Name: "bob@taken", Set: credentials}), api.CodeUnacceptableCredential)
	ok(t, b.AlterUser(ctx, api.AlterUserRequest{Name: "bob@corp", Set: credentials}))
	refused(t, try(c.engine.Create(ctx, tenancy.CreateRequest{Name: "corp"})).err, api.CodePolicyViolation)
	swap := tenancy.AlterRequest{Name: "taken", Admin: "bob", Credentials: credentials, RemoveAdmin: "admin"}
	equal(t, try(c.engine.Alter(ctx, swap)).must(t).Admins, []string{"bob"})
	ok(t, c.engine.Delete(ctx, tenancy.DeleteRequest{Name: "taken"}))
	refused(t, c.engine.Delete(ctx, tenancy.DeleteRequest{Name: "taken"}), api.CodeInvalidRequest)
}

func (c *cluster) partitions(t *testing.T) {
	ctx, k := t.Context(), c.tenant(t, "small")
	try(c.engine.Alter(ctx,
		tenancy.AlterRequest{Name: "small", Limits: tenancy.LimitChanges{Partitions: new(int64(3))}})).must(t)
	first := c.topic(t, k.Qualify("first"), nil).Topic
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			_, _ = c.Broker(api.BrokerID(1+i%2)).CreateTopic(ctx,
				api.CreateTopicRequest{Name: k.Qualify(fmt.Sprint(i)), Partitions: 1})
		})
	}
	wg.Wait()
	b := c.Broker(1)
	equal(t, try(c.engine.Route.Current(ctx)).must(t).TenantPartitions(k), 3)
	refused(t, try(b.CreatePartitions(ctx, api.CreatePartitionsRequest{Name: first, Total: 2})).err,
		api.CodePolicyViolation)
	refused(t, c.engine.Delete(ctx, tenancy.DeleteRequest{Name: "small"}), api.CodePolicyViolation)
	ok(t, c.engine.Delete(ctx, tenancy.DeleteRequest{Name: "small", Force: true}))
	c.tenant(t, "small")
	refused(t, try(b.CreateTopic(ctx, api.CreateTopicRequest{Name: first})).err, api.CodeInvalidRequest)
}

// as calls through the ACLs alone, which must hold without the translation of names.
func (c *cluster) as(user string) api.Broker {
	rules := func() *acl.Rules {
		s := c.engine.Route.Metadata.State()
		return acl.NewTenantRules(s.ACLs, broker.DefaultConfig().SuperUsers, s.Tenants)
	}
	access := acl.Guard(api.Open(c.Broker(1)), rules, func(api.Caller, api.Operation, api.ResourceType, string) {})
	return access(api.Caller{Principal: api.Principal{Type: api.UserPrincipal, Name: user}})
}

func (c *cluster) permissions(t *testing.T) {
	ctx, a, b := t.Context(), c.tenant(t, "a"), c.tenant(t, "b")
	keys := []tenancy.Key{tenancy.Default, a, b}
	open := api.ACL{Type: api.ResourceTopic, Name: "*", Pattern: api.PatternLiteral, Principal: "User:*", Host: "*",
		Operation: api.OpAll, Permission: api.Allow}
	all := api.ACLFilter{Type: api.ResourceAny, Pattern: api.PatternAny, Operation: api.OpAny,
		Permission: api.PermissionAny}
	for _, k := range keys {
		c.topic(t, k.Qualify("t"), nil)
		ok(t, c.as(k.Qualify("admin")).CreateACLs(ctx, []api.ACL{k.QualifyACL(open)})[0])
		ok(t, c.as(k.Qualify("admin")).AlterUser(ctx, api.AlterUserRequest{Name: k.Qualify("alice"), Set: credentials}))
	}
	for _, k := range keys {
		for _, owner := range keys {
			equal(t, c.as(k.Qualify("alice")).AuthorizedOperations(api.ResourceTopic, owner.Qualify("t")) != 0, k == owner)
		}
		equal(t, try(c.as(k.Qualify("admin")).DeleteACLs(ctx, []api.ACLFilter{all})).must(t),
			[][]api.ACL{{k.QualifyACL(open)}})
		equal(t, c.as(k.Qualify("alice")).AuthorizedOperations(api.ResourceTopic, k.Qualify("t")), 0)
	}
	admin := c.as(a.Qualify("admin"))
	equal(t, len(try(admin.DescribeUsers(ctx, nil)).must(t)), 1)
	refused(t, try(admin.CreateTopic(ctx, api.CreateTopicRequest{Name: "new"})).err, api.CodeTopicNotAuthorized)
	for _, err := range []error{
		admin.AlterBroker(ctx, api.AlterBrokerRequest{Broker: 1}),
		admin.Recommission(ctx, 1), admin.CreateACLs(ctx, []api.ACL{open})[0],
		admin.AlterUser(ctx, api.AlterUserRequest{Name: "admin", Set: credentials}),
		admin.AlterGroup(ctx, api.AlterGroupRequest{Group: a.Qualify("g"),
			Set: map[string]string{api.PushEndpoint: "https://" + c.Broker(1).GRPCAddr()}}),
	} {
		refused(t, err, api.CodeClusterNotAuthorized)
	}

	open.Type, open.Name, open.Principal = api.ResourceCluster, api.ClusterName, "User:operator"
	ok(t, c.as("admin").CreateACLs(ctx, []api.ACL{open})[0])
	operator, tp := c.as("operator"), api.TopicPartition{Topic: a.Qualify("t")}
	equal(t, operator.AuthorizedOperations(api.ResourceTopic, tp.Topic), 1<<api.OpDescribe)
	for _, internal := range []bool{false, true} {
		equal(t, slices.ContainsFunc(try(operator.ListTopics(ctx, internal)).must(t),
			func(s api.TopicSummary) bool { return s.Name == tp.Topic }), internal)
	}
	to := []api.BrokerID{3 - c.engine.Route.Metadata.State().Find(tp).Replicas[0].Broker}
	move := api.ReassignRequest{Partitions: []api.ReassignPartition{{TopicPartition: tp, Replicas: to}}}
	ok(t, operator.Reassign(ctx, move)[0])
	c.Eventually("the move", func() error {
		if at := metadata.BrokerIDs(c.engine.Route.Metadata.State().Find(tp).Voters); !slices.Equal(at, to) {
			return fmt.Errorf("the voters are %v", at)
		}
		return nil
	})
}

// onSome tries all brokers until one succeeds.
func (c *cluster) onSome(call func(*broker.Broker) error) {
	c.Eventually("a call", func() (err error) {
		for _, id := range c.Running() {
			if err = call(c.Broker(id)); err == nil {
				break
			}
		}
		return err
	})
}

func (c *cluster) groups(t *testing.T) {
	ctx := t.Context()
	for _, k := range []tenancy.Key{c.tenant(t, "g"), c.tenant(t, "h"), tenancy.Default} {
		want := []api.TopicPartition{c.topic(t, k.Qualify("events"), nil)}
		beat := api.ConsumerHeartbeat{MemberRef: api.MemberRef{Group: k.Qualify("regex"), MemberID: "m"},
			Principal: broker.DefaultConfig().SuperUsers[0], RebalanceTimeout: time.Minute, Regex: new("events|@.*"),
			Owned: []api.TopicPartition{}}
		c.onSome(func(b *broker.Broker) error {
			_, _ = b.FindCoordinator(ctx, beat.Group)
			place, err := b.ConsumerHeartbeat(ctx, beat)
			if beat.Generation = max(beat.Generation, place.Epoch); len(place.Assignment) == 0 {
				return fmt.Errorf("no assignment: %v", err)
			}
			equal(t, place.Assignment, want)
			join := api.NativeJoinRequest{MemberRef: api.MemberRef{Group: k.Qualify(strings.Repeat("g", 512)), Generation: -1},
				Topics: []string{want[0].Topic}, Strategies: []string{assign.RoundRobin}}
			equal(t, try(b.JoinAndSync(ctx, join)).must(t).Assignment, want)
			m := try(b.DescribeGroup(ctx, join.Group)).must(t).Members[0]
			equal(t, m.Assigned, want)
			equal(t, try(assign.DecodeAssignment(m.Assignment)).must(t), []api.TopicPartition{{Topic: "events"}})
			return nil
		})
	}
}

func (c *cluster) receive(ctx context.Context, ref api.QueueRef) (d api.Delivery) {
	c.onSome(func(b *broker.Broker) error {
		got, err := b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: ref, Max: 1})
		if len(got) == 0 {
			return fmt.Errorf("no message: %v", err)
		}
		d = got[0]
		return nil
	})
	return d
}

func (c *cluster) send(t *testing.T, queue string) {
	ok(t, try(c.Broker(1).SendMessages(t.Context(), queue, []api.Message{{Value: []byte("m")}})).must(t)[0].Err)
}

// deadLetters uses the longest names, and a topic that only its subscription retains.
func (c *cluster) deadLetters(t *testing.T) {
	ctx, b, long := t.Context(), c.Broker(1), strings.Repeat("n", 249)
	k := c.tenant(t, long[:tenancy.MaxName])
	dead := c.topic(t, k.Qualify("dead"), map[string]string{"queue": "true"}).Topic
	set := map[string]string{"queue": "true", metadata.DeadLetterTopic: dead}
	refused(t, try(b.CreateTopic(ctx, api.CreateTopicRequest{Name: "outside", Settings: set})).err, api.CodeInvalidConfig)
	refused(t, try(b.CreateTopic(ctx, api.CreateTopicRequest{Name: k.Qualify(dead)})).err, api.CodeInvalidTopic)
	name := c.topic(t, k.Qualify(long), set).Topic
	id := c.engine.Route.Metadata.State().Topics[name].ID
	ok(t, b.AlterGroup(ctx, api.AlterGroupRequest{Group: name,
		Set: map[string]string{api.SubscriptionTopic: api.TopicAndID(name, id), metadata.DeadLetterTopic: dead}}))
	c.send(t, name)
	ok(t, b.DeleteTopic(ctx, api.DeleteTopicRequest{Name: name, KeepBacklog: true}))
	ref := api.QueueRef{Queue: api.RetainedTopic(name, id), Subscription: name}
	reject := []api.Settlement{{Token: c.receive(ctx, ref).Token, Verb: api.SettleReject}}
	ok(t, try(b.SettleMessages(ctx, ref, reject)).must(t)[0])
	letter := c.receive(ctx, api.QueueRef{Queue: dead})
	for _, key := range []string{"queue", "subscription"} {
		value, _ := letter.Header(api.DeadHeaders + key)
		equal(t, string(value), long)
	}
}

func (c *cluster) vhosts(t *testing.T) {
	ctx, k, other := t.Context(), c.tenant(t, "v"), c.tenant(t, "w")
	root := k.Qualify("/")
	declare := func(vhost, name string, durable bool) mq.QueueStatus {
		return try(c.mq(1).DeclareQueue(ctx, mq.DeclareQueue{
			QueueDefinition: mq.QueueDefinition{Name: mq.Name{VHost: vhost, Name: name}, Durable: durable}})).must(t)
	}
	generated := declare(root, "", false).Name.Name
	refused(t, c.engine.Delete(ctx, tenancy.DeleteRequest{Name: "v"}), api.CodePolicyViolation)
	c.topic(t, k.Qualify("adopted"), map[string]string{"queue": "true"})
	for _, vhost := range []string{root, other.Qualify("/"), "/"} {
		for _, name := range []string{generated, "adopted"} {
			_, err := c.mq(2).GetMessage(ctx, mq.GetMessage{Queue: mq.Name{VHost: vhost, Name: name}})
			equal(t, [2]bool{err == nil, mq.RefusalOf(err) == mq.NotFound}, [2]bool{vhost == root, vhost != root})
		}
	}
	try(c.mq(2).AlterVHost(ctx, mq.AlterVHost{VHost: mq.VHost{Name: k.Qualify("x")}})).must(t)
	equal(t, declare(root, "jobs", true).Topic, k.Qualify("jobs"))
	equal(t, declare(k.Qualify("x"), "jobs", true).Topic, k.Qualify("vhost.x.jobs"))
	ok(t, c.engine.Delete(ctx, tenancy.DeleteRequest{Name: "v", Force: true}))
	ok(t, c.engine.Delete(ctx, tenancy.DeleteRequest{Name: "w"}))
	for _, id := range c.Running() {
		c.Eventually("the deletion of the vhosts", func() error {
			d, err := c.mq(id).DescribeTopology(ctx, mq.Scope{})
			if text := fmt.Sprint(d); strings.Contains(text, string(k)) || strings.Contains(text, string(other)) {
				return fmt.Errorf("broker %d has %v", id, d.VHosts)
			}
			return err
		})
	}
}

func (c *cluster) certificates(t *testing.T) {
	k, dir := c.tenant(t, "c"), t.TempDir()
	c.topic(t, k.Qualify("only"), nil)
	ok(t, c.ca.IssueClient(dir, "admin@"+string(k), time.Hour))
	cl := try(client.New([]string{c.Broker(1).GRPCAddr()}, client.WithTLS(try(client.LoadTLS(dir)).must(t)))).must(t)
	defer cl.Close()
	equal(t, len(try(cl.Admin().ListTopics(t.Context(), true)).must(t)), 1)
	ok(t, c.engine.Delete(t.Context(), tenancy.DeleteRequest{Name: "c", Force: true}))
	c.tenant(t, "c")
	c.topic(t, "outside-c", nil)
	c.Eventually("the end of the session", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		list, err := cl.Admin().ListTopics(ctx, true)
		if equal(t, len(list), 0); err == nil {
			return errors.New("the connection is open")
		}
		return nil
	})
}

func TestBackupOfTieredTenant(t *testing.T) {
	t.Parallel()
	ctx, store, from := t.Context(), objectstore.NewMemory(1), ""
	tune := func(cfg *broker.Config) {
		cfg.Seams.ObjectStore, cfg.Seams.RetentionEvery, cfg.RestoreFrom = store, 50*time.Millisecond, from
	}
	c := start(t, 1, tune)
	a, b := c.tenant(t, "a"), c.tenant(t, "b")
	name := c.topic(t, a.Qualify("q"), map[string]string{"queue": "true", metadata.RemoteStorageEnable: "true",
		"segment.ms": "100", metadata.DeadLetterTopic: c.topic(t, a.Qualify("dead"), nil).Topic}).Topic
	c.Eventually("an upload", func() error {
		c.send(t, name)
		if at, err := c.Broker(1).ListOffset(ctx, api.TopicPartition{Topic: name},
			api.Position{Kind: api.PositionLatest}); at.ArchivedEnd <= 0 {
			return fmt.Errorf("nothing is archived: %v", err)
		}
		return nil
	})
	backups := inspect.Of(c.Broker(1)).Backups
	from = try(backups.Create(ctx, backup.CreateOptions{})).must(t).ID
	ok(t, backups.RestoreTopic(ctx, from, name, b.Qualify("q")))
	equal(t, try(c.Broker(1).DescribeQueue(ctx, b.Qualify("q"))).must(t).DeadLetter, b.Qualify("dead"))
	restored := start(t, 1, tune)
	equal(t, try(restored.engine.List(ctx)).must(t), try(c.engine.List(ctx)).must(t))
	equal(t, restored.receive(ctx, api.QueueRef{Queue: name}).Offset, 0)
}
