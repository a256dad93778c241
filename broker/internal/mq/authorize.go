package mq

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// objectAccess is an access to a queue. With implied, no ACL is needed, but one that denies applies.
func objectAccess(op api.Operation, n Name, implied bool) destination.Access {
	return destination.Access{Op: op, Name: destination.Name(n), Implied: implied}
}

// exchangeAccess is an access to an exchange that involves no key.
func exchangeAccess(op api.Operation, n Name) destination.Access {
	return destination.Access{Op: op, Name: destination.Name(n), Use: destination.Exchange}
}

// hasAccess reports whether the ACLs or the permissions of a caller grant an access. It records no refusal.
func hasAccess(p ops.Permissions, need destination.Access) bool {
	return need.Granted(p.Rules(), p.Who.Principal, p.Who.Host)
}

// requireAccess returns the refusal of the first access that a caller lacks.
func requireAccess(p ops.Permissions, needs ...destination.Access) error {
	for _, need := range needs {
		if !hasAccess(p, need) {
			return p.Refuse(need.Op, api.ResourceTopic, need.Resource())
		}
	}
	return nil
}

// requireLater returns requireAccess as a function that can outlive the call.
func requireLater(p ops.Permissions, needs ...destination.Access) func() error {
	return func() error { return requireAccess(p, needs...) }
}

// unlessManaged returns an Op.Authorize for an operation whose request may carry a Permission. authorize checks the
// calls that carry none.
func unlessManaged(authorize func(ops.Guard) error) func(ops.Guard) error {
	return func(g ops.Guard) error {
		p, checks := managedOf(g.Arg)
		if p == nil {
			return authorize(g)
		}
		if c, ok := g.Arg.(*Consume); ok {
			for _, also := range c.AlsoManaged {
				if err := authorizeManaged(g, also, checks); err != nil {
					return err
				}
			}
		}
		return authorizeManaged(g, *p, checks)
	}
}

// managedOf returns the Permission and the Checks of a request. Both are nil if its type has no Permission.
func managedOf(request any) (*Permission, *Checks) {
	switch r := request.(type) {
	case *DeclareQueue:
		return r.Managed, &r.Checks
	case *DeleteQueue:
		return r.Managed, &r.Checks
	case *AlterBinding:
		return r.Managed, &r.Checks
	case *Consume:
		return r.Managed, &r.Checks
	case *FindQueue:
		return r.Managed, new(Checks) // a lookup does nothing with the queue that it finds
	}
	return nil, nil
}

func authorizeManaged(g ops.Guard, p Permission, checks *Checks) error {
	need := objectAccess(p.Operation, Name{g.Tenant().Qualify(DefaultVHost), p.Name}, false)
	if p.Topic {
		need.Scope = destination.TopicsLike
	}
	if p.BindingKey != nil {
		need.Use, need.Key = destination.ExchangeWithKey, *p.BindingKey
	}
	free := p == Permission{}
	if d, ok := g.Arg.(*DeclareQueue); !ok || !d.Passive { // a front end manages no subscription
		expectSource(checks, "")
	}
	// The front end's own dead-letter queue needs no permission, but one that the client has chosen does.
	if d, ok := g.Arg.(*DeclareQueue); ok && d.Arguments[DropTransientArgument] == nil {
		read := destination.Access{Op: api.OpRead, Scope: need.Scope, Name: need.Name, Implied: free}
		if err := checkDeadLetters(g, read, d); err != nil {
			return err
		}
	}
	if free {
		return nil
	}
	need.Implied = p.Operation == api.OpCreate && g.MayOnCluster(api.OpCreate)
	if d, ok := g.Arg.(*DeclareQueue); ok && p.Operation == api.OpCreate && !p.Topic {
		need.Use = useOfDeclared(d)
		recheckWhenFound(g, checks, need)
	}
	if c, ok := g.Arg.(*Consume); ok {
		guardReceiver(g, c, need)
	}
	if _, finds := g.Arg.(*FindQueue); finds && p.Queue {
		return precheckQueue(g, need)
	}
	return requireAccess(g.Permissions, need)
}

// isGenerated reports whether only the broker can give a queue this name. Such names cannot be guessed.
func isGenerated(name string) bool {
	return strings.HasPrefix(name, GeneratedPrefix) || strings.HasPrefix(name, ReplyTo+".") || name == ReplyTo
}

// findQueue looks up a queue behind the running interceptor, with the Permission of the running call.
func findQueue(c *ops.Call, n Name) (*Queue, error) {
	managed, _ := managedOf(c.Arg)
	return ops.Invoke(c.Context, c.Rest(), OpFindQueue, Finder.FindQueue, FindQueue{Name: n, Managed: managed})
}

func authorizeFind(g ops.Guard) error {
	if g.Foreign(g.Arg.(*FindQueue).VHost) {
		return g.RefuseOutside()
	}
	return unlessManaged(ops.Guard.CheckTarget)(g)
}

// ownsQueue reports whether a queue has a generated name and is exclusive to a connection. Such a queue that is gone
// cannot come back, so the call may go on to find that out.
func ownsQueue(g ops.Guard, n Name, owner Owner) (bool, error) {
	if !isGenerated(n.Name) || owner == (Owner{}) {
		return false, nil
	}
	q, err := findQueue(g.Call, n)
	if RefusalOf(err) == NotFound {
		return true, nil
	}
	return err == nil && q.Exclusive && q.Owner == owner, err
}

// checkQueue checks the permission in the entry. A connection needs no ACL for its own generated queues.
func checkQueue(g ops.Guard, checks *Checks, n Name, owner Owner) error {
	own, err := ownsQueue(g, n, owner)
	if err != nil {
		return err
	}
	return guardQueue(g, checks, objectAccess(g.Op.Permission, n, own), nil)
}

// creating also accepts the ACL to create topics on the cluster, as CreateTopic does, unless an ACL denies the name.
func creating(g ops.Guard, need destination.Access) destination.Access {
	need.Implied = need.Implied || g.MayOnCluster(api.OpCreate)
	return need
}

// inspecting lets a passive declaration pass with the ACL to create the object.
func inspecting(g ops.Guard, need destination.Access) destination.Access {
	need.Implied = need.Implied || g.May(api.OpCreate, api.ResourceTopic, need.Name.Topic())
	return need
}

func useOfDeclared(d *DeclareQueue) destination.Use {
	if d.Durable && !d.Exclusive {
		return destination.DurableQueue
	}
	return destination.Queue
}

func authorizeDeclareQueue(g ops.Guard) error {
	d := g.Arg.(*DeclareQueue)
	n := d.Name
	if d.Passive || strings.HasPrefix(n.Name, ReplyTo+".") { // declaring a reply address only checks it
		return guardQueue(g, &d.Checks, inspecting(g, objectAccess(api.OpDescribe, n, isGenerated(n.Name))), nil)
	}
	source, err := sourceOfDeclaration(g, d)
	if err != nil {
		return err
	}
	expectSource(&d.Checks, source)
	if source != "" {
		return authorizeDeclareSubscription(g, d, source)
	}
	if n.Name == "" {
		n.Name = GeneratedPrefix
	}
	own := d.Exclusive && isGenerated(n.Name)
	need := creating(g, objectAccess(api.OpCreate, n, own))
	need.Use = useOfDeclared(d)
	if err := requireAccess(g.Permissions, need); err != nil {
		return err
	}
	recheckWhenFound(g, &d.Checks, need)
	if err := checkTakeover(g, d); err != nil {
		return err
	}
	return checkDeadLetters(g, objectAccess(api.OpRead, n, own), d)
}

// isHarmless reports whether a declaration leaves the messages of an existing queue alone.
func isHarmless(d *DeclareQueue) bool {
	for key := range d.Arguments {
		if key != "x-queue-type" && key != SourceArgument && key != SourceStartArgument {
			return false
		}
	}
	return !d.AutoDelete
}

// checkTakeover checks the first declaration of a queue that another protocol created. Arguments such as x-expires
// would delete its messages. Only the topology knows whether those of a stream take effect: see Checks.StreamTakeover.
func checkTakeover(g ops.Guard, d *DeclareQueue) error {
	topic := d.Name.Topic()
	if isHarmless(d) || !d.Durable || hasAccess(g.Permissions, objectAccess(api.OpDelete, d.Name, false)) {
		return nil
	}
	if _, err := findQueue(g.Call, d.Name); RefusalOf(err) != NotFound {
		return err
	}
	_, err := g.Rest().DescribeTopic(g.Context, topic)
	if err == nil && d.Arguments["x-queue-type"] == StreamType {
		p := g.Permissions
		d.Checks.StreamTakeover = func() error { return p.Refuse(api.OpDelete, api.ResourceTopic, topic) }
		return nil
	}
	if err == nil {
		return g.Refuse(api.OpDelete, api.ResourceTopic, topic)
	}
	if api.CodeOf(err) != api.CodeUnknownTopicOrPartition {
		return err
	}
	return nil
}

func authorizeDeclareExchange(g ops.Guard) error {
	d := g.Arg.(*DeclareExchange)
	if d.Passive {
		return requireAccess(g.Permissions, inspecting(g, exchangeAccess(api.OpDescribe, d.Name)))
	}
	if err := requireAccess(g.Permissions, creating(g, exchangeAccess(api.OpCreate, d.Name))); err != nil {
		return err
	}
	return checkForwarding(g, &d.Checks, exchangeAccess(api.OpRead, d.Name), d.Arguments["alternate-exchange"], nil)
}

func authorizeDeleteExchange(g ops.Guard) error {
	return requireAccess(g.Permissions, exchangeAccess(api.OpDelete, g.Arg.(*DeleteExchange).Name))
}

// authorizeConnection leaves the audit event to auditOpen, because no single ACL is missing.
func authorizeConnection(g ops.Guard) error {
	vhost := g.Arg.(*ConnectionRequest).VHost
	if tenancy.Of(vhost) != g.Tenant() {
		return Refuse(NotFound, "vhost %s not found", vhost)
	}
	if !g.Rules().MayConnect(g.Who, vhost) {
		return api.Errorf(api.CodeTopicNotAuthorized, "access to vhost '%s' refused for user '%s': it has no permission "+
			"and no ACL there", vhost, g.Who.Principal.Name)
	}
	return nil
}

// authorizeClose lets users close their own connections, and keeps a tenant's administrators in their tenant.
func authorizeClose(g ops.Guard) error {
	owner := g.Arg.(*CloseConnection).Owner
	connectionIs := func(matches func(ConnectionInfo) bool) bool {
		list, _ := ops.Invoke(g.Context, g.Rest(), OpListConnections, Topology.ListConnections, Scope{})
		return slices.ContainsFunc(list, func(c ConnectionInfo) bool { return c.Owner == owner && matches(c) })
	}
	visible := func(c ConnectionInfo) bool { return !g.Foreign(c.VHost) }
	if g.Tenant() != tenancy.Default && !connectionIs(visible) {
		return g.RefuseOutside()
	}
	own := func(c ConnectionInfo) bool { return c.User == g.Who.Principal.Name }
	administered := func(c ConnectionInfo) bool { return g.HasTagFor(account.Administrator, c.VHost) }
	if !g.MayOnCluster(api.OpAlter) && connectionIs(func(c ConnectionInfo) bool { return own(c) || administered(c) }) {
		return nil
	}
	return g.CheckTarget()
}

func hideConnections(g ops.Guard) {
	list := g.Result.(*[]ConnectionInfo)
	ops.HideForeign(g, list, func(c ConnectionInfo) string { return c.VHost })
	if !monitors(g) {
		*list = slices.DeleteFunc(*list, func(c ConnectionInfo) bool { return c.User != g.Who.Principal.Name })
	}
}

func hideQueues(g ops.Guard) {
	list := g.Result.(*[]QueueStatus)
	*list = slices.DeleteFunc(*list, func(q QueueStatus) bool { return !mayDescribe(g, &q.Queue) })
}

// hideTopology shows a virtual host to those who see something in it, and a binding to those who see both its ends.
func hideTopology(g ops.Guard) {
	d := g.Result.(*Definitions)
	ops.HideForeign(g, &d.VHosts, func(v VHost) string { return v.Name })
	ops.HideForeign(g, &d.Policies, func(p Policy) string { return p.Name.VHost })
	hideParameters(g, &d.Parameters)
	defaultVHost := g.Tenant().Qualify(DefaultVHost)
	used := map[string]bool{defaultVHost: g.Rules().MayConnect(g.Who, defaultVHost)}
	monitoring := g.HasTag(account.Monitoring)
	hidden := func(n Name, use destination.Use) bool {
		visible := hasAccess(g.Permissions,
			destination.Access{Op: api.OpDescribe, Name: destination.Name(n), Use: use, Implied: monitoring})
		used[n.VHost] = used[n.VHost] || visible
		return !visible
	}
	d.Queues = slices.DeleteFunc(d.Queues, func(q Queue) bool {
		visible := mayDescribe(g, &q)
		used[q.Name.VHost] = used[q.Name.VHost] || visible
		return !visible
	})
	d.Exchanges = slices.DeleteFunc(d.Exchanges, func(e Exchange) bool { return hidden(e.Name, destination.Exchange) })
	for i := range d.Exchanges {
		e := &d.Exchanges[i]
		if e.PolicyAlternate != "" && hidden(Name{e.Name.VHost, e.PolicyAlternate}, destination.Exchange) {
			e.PolicyAlternate = ""
		}
	}
	d.Bindings = slices.DeleteFunc(d.Bindings, func(b Binding) bool {
		use := destination.Queue
		if b.ToExchange {
			use = destination.Exchange
		}
		return hidden(Name{b.VHost, b.Source}, destination.Exchange) || hidden(Name{b.VHost, b.Destination}, use)
	})
	if !monitors(g) {
		d.VHosts = slices.DeleteFunc(d.VHosts, func(v VHost) bool { return !used[v.Name] })
		d.Policies = slices.DeleteFunc(d.Policies,
			func(p Policy) bool { return !g.HasTagFor(account.Policymaker, p.Name.VHost) })
	}
}
