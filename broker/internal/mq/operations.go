package mq

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// A queue or an exchange has the ACLs of the topic with its name; docs/operating/security.md has the table. The entries
// refer to functions in authorize*.go, audit.go and tenants.go.

// Connections.
var (
	OpOpenConnection = ops.Declare(Topology.OpenConnection, &ops.Op{Name: "OpenConnection",
		Check: ops.Public, Authorize: authorizeConnection, Tenant: ops.InArg, Audit: auditOpen})
	OpListConnections = ops.Declare(Topology.ListConnections, &ops.Op{Name: "ListConnections",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Check: ops.Filter, Hide: hideConnections,
		Tenant: ops.InArg | ops.InResult, TranslateResult: func(c *ops.Call, t *tenancy.Translator) {
			tenancy.TranslateList(t, c.Result.(*[]ConnectionInfo))
		}})
	OpCloseConnection = ops.Declare(Topology.CloseConnection, &ops.Op{Name: "CloseConnection",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Authorize: authorizeClose, Tenant: ops.NoNames,
		Audited: true, Audit: auditClose})
)

// Changes of the topology.
var (
	OpDeclareQueue = ops.Declare(Topology.DeclareQueue, &ops.Op{Name: "DeclareQueue",
		Resource: api.ResourceTopic, Permission: api.OpCreate, Authorize: unlessManaged(authorizeDeclareQueue),
		Tenant: ops.InArg | ops.InResult, Quota: ops.Mutations, Mutations: func(c *ops.Call) int {
			d := c.Arg.(*DeclareQueue)
			if d.Passive || !d.Durable || d.Exclusive || c.Partitions(d.Name.Topic()) > 0 {
				return 0
			}
			return 1
		},
		Audited: true, BeforeAudit: watchRoutine, Audit: auditDeclareQueue})
	OpDeleteQueue = ops.Declare(Topology.DeleteQueue, &ops.Op{Name: "DeleteQueue",
		Resource: api.ResourceTopic, Permission: api.OpDelete, Authorize: unlessManaged(func(g ops.Guard) error {
			d := g.Arg.(*DeleteQueue)
			return checkQueue(g, &d.Checks, d.Name, d.Owner)
		}),
		Tenant: ops.InArg, Quota: ops.Mutations,
		Mutations: func(c *ops.Call) int { return c.Partitions(c.Arg.(*DeleteQueue).Name.Topic()) },
		Audited:   true, BeforeAudit: watchRoutine,
		Audit: func(c *ops.Call) ops.Event { return auditRemoval(c, c.Arg.(*DeleteQueue).Name) }})

	OpDeclareExchange = ops.Declare(Topology.DeclareExchange, &ops.Op{Name: "DeclareExchange",
		Resource: api.ResourceTopic, Permission: api.OpCreate, Authorize: authorizeDeclareExchange, Tenant: ops.InArg,
		Audited: true, BeforeAudit: watchRoutine, Audit: auditDeclareExchange})
	OpDeleteExchange = ops.Declare(Topology.DeleteExchange, &ops.Op{Name: "DeleteExchange",
		Resource: api.ResourceTopic, Permission: api.OpDelete, Authorize: authorizeDeleteExchange,
		Tenant: ops.InArg, Audited: true, BeforeAudit: watchRoutine, Audit: auditDeleteExchange})
	OpAlterBinding = ops.Declare(Topology.AlterBinding, &ops.Op{Name: "AlterBinding",
		Resource: api.ResourceTopic, Permission: api.OpWrite, Authorize: unlessManaged(authorizeBinding),
		Tenant: ops.InArg, Audited: true, BeforeAudit: watchRoutine, Audit: auditBinding})

	OpAlterVHost = ops.Declare(Topology.AlterVHost, &ops.Op{Name: "AlterVHost",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Authorize: authorizeVHost,
		Tenant: ops.InArg, Audited: true, Audit: auditVHost})
	OpAlterPolicy = ops.Declare(Topology.AlterPolicy, &ops.Op{Name: "AlterPolicy",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Authorize: authorizePolicy,
		Tenant: ops.InArg, Audited: true, Audit: auditPolicy})
)

// Descriptions of the topology.
var (
	OpDescribeTopology = ops.Declare(Topology.DescribeTopology, &ops.Op{Name: "DescribeTopology",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Check: ops.Filter, Hide: hideTopology,
		Tenant: ops.InArg | ops.InResult})
	OpQueueStatuses = ops.Declare(Topology.QueueStatuses, &ops.Op{Name: "QueueStatuses",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Check: ops.Filter, Hide: hideQueues,
		Tenant: ops.InArg | ops.InResult, TranslateResult: func(c *ops.Call, t *tenancy.Translator) {
			tenancy.TranslateList(t, c.Result.(*[]QueueStatus))
		}})
	OpFindQueue = ops.Declare(Finder.FindQueue, &ops.Op{Name: "FindQueue",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Authorize: authorizeFind,
		Tenant: ops.InArg | ops.InResult, TranslateResult: translateFound, Uncounted: true})
)

// Messages.
var (
	OpPublish = ops.Declare(Publishing.Publish, &ops.Op{Name: "Publish",
		Resource: api.ResourceTopic, Permission: api.OpWrite, Authorize: authorizePublish,
		Tenant: ops.InArg, Quota: ops.ProduceBytes,
		Routed: func(c *ops.Call) (messages, bytes int) {
			if p := c.Arg.(*Publish); !p.RouteOnly {
				return 1, p.QuotaBytes()
			}
			return 0, 0
		}})
	// OpCommitMessages needs no permission of its own: its parts have passed Publish, and Consume or GetMessage.
	OpCommitMessages = ops.Declare(Committing.CommitMessages, &ops.Op{Name: "CommitMessages",
		Check: ops.Public, Authorize: authorizeCommit, Tenant: ops.InArg})

	OpConsume = ops.Declare(Consuming.Consume, &ops.Op{Name: "Consume",
		Resource: api.ResourceTopic, Permission: api.OpRead, Authorize: unlessManaged(authorizeConsume),
		Tenant: ops.InArg | ops.InResult, TranslateResult: translateConsumer, Quota: ops.PushedBytes})
	OpGetMessage = ops.Declare(Consuming.GetMessage, &ops.Op{Name: "GetMessage",
		Resource: api.ResourceTopic, Permission: api.OpRead, Authorize: func(g ops.Guard) error {
			get := g.Arg.(*GetMessage)
			return checkQueue(g, &get.Checks, get.Queue, get.Owner)
		},
		Tenant: ops.InArg | ops.InResult, Quota: ops.FetchBytes, Routed: func(c *ops.Call) (messages, bytes int) {
			if got := c.Result.(*Got); got.Message != nil {
				return 1, got.Size
			}
			return 0, 0
		}})
	OpBrowseQueue = ops.Declare(Consuming.BrowseQueue, &ops.Op{Name: "BrowseQueue",
		Resource: api.ResourceTopic, Permission: api.OpRead, Authorize: func(g ops.Guard) error {
			b := g.Arg.(*Browse)
			return checkQueue(g, &b.Checks, b.Queue, b.Owner)
		},
		Tenant: ops.InArg, Quota: ops.FetchBytes})
	OpPurgeReady = ops.Declare(Consuming.PurgeReady, &ops.Op{Name: "PurgeReady",
		Resource: api.ResourceTopic, Permission: api.OpRead, Authorize: func(g ops.Guard) error {
			p := g.Arg.(*PurgeReady)
			return checkQueue(g, &p.Checks, p.Queue, p.Owner)
		},
		Tenant: ops.InArg, Audited: true, BeforeAudit: watchRoutine,
		Audit: func(c *ops.Call) ops.Event { return auditRemoval(c, c.Arg.(*PurgeReady).Queue) }})
)
