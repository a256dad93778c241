package ops

// Connections, exchanges, bindings and their queues: the methods of mq.Topology, mq.Publishing and mq.Consuming. ACLs
// name queues and exchanges as topics. The rules are in broker/acl/messaging.go.
var (
	OpenConnection  = &Op{Name: "OpenConnection", Check: Public}
	ListConnections = &Op{Name: "ListConnections", Resource: cluster, Permission: describe, Check: Filter}
	CloseConnection = &Op{Name: "CloseConnection", Resource: cluster, Permission: alter, Audited: true}

	DeclareQueue    = &Op{Name: "DeclareQueue", Resource: topic, Permission: create, Quota: Mutations, Audited: true}
	DeleteQueue     = &Op{Name: "DeleteQueue", Resource: topic, Permission: remove, Quota: Mutations, Audited: true}
	DeclareExchange = &Op{Name: "DeclareExchange", Resource: topic, Permission: create, Audited: true}
	DeleteExchange  = &Op{Name: "DeleteExchange", Resource: topic, Permission: remove, Audited: true}
	AlterBinding    = &Op{Name: "AlterBinding", Resource: topic, Permission: write, Audited: true}
	AlterVHost      = &Op{Name: "AlterVHost", Resource: cluster, Permission: alter, Audited: true}
	AlterPolicy     = &Op{Name: "AlterPolicy", Resource: cluster, Permission: alter, Audited: true}

	DescribeTopology = &Op{Name: "DescribeTopology", Resource: topic, Permission: describe, Check: Filter}
	QueueStatuses    = &Op{Name: "QueueStatuses", Resource: topic, Permission: describe, Check: Filter}

	Publish     = &Op{Name: "Publish", Resource: topic, Permission: write, Quota: ProduceBytes}
	Consume     = &Op{Name: "Consume", Resource: topic, Permission: read}
	GetMessage  = &Op{Name: "GetMessage", Resource: topic, Permission: read, Quota: FetchBytes}
	BrowseQueue = &Op{Name: "BrowseQueue", Resource: topic, Permission: read, Quota: FetchBytes}
	PurgeReady  = &Op{Name: "PurgeReady", Resource: topic, Permission: read, Audited: true}
)

// CommitMessages needs no permission of its own: its parts have passed Publish, and Consume or GetMessage. The
// authorizer repeats the checks of Publish.
var CommitMessages = &Op{Name: "CommitMessages", Check: Public}

// What interceptors and imports look up.
var (
	FindQueue       = &Op{Name: "FindQueue", Resource: cluster, Permission: describe, Uncounted: true}
	CheckDefinition = &Op{Name: "CheckDefinition", Check: Public, Uncounted: true}
	IsSuperUser     = &Op{Name: "IsSuperUser", Resource: cluster, Permission: alter, Uncounted: true}
)
