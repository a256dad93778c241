package api

import "context"

// Permissions are Kafka's access control lists (KIP-11, KIP-290): who may do what with which resources, and from where.
type Permissions interface {
	// DescribeACLs lists those that match.
	DescribeACLs(ctx context.Context, f ACLFilter) ([]ACL, error)
	// CreateACLs adds entries, each for itself: the errors are in the order of the request. One that is there already
	// is no error.
	CreateACLs(ctx context.Context, acls []ACL) []error
	// DeleteACLs deletes what matches any of the filters, and returns for each of them what it matched.
	DeleteACLs(ctx context.Context, filters []ACLFilter) ([][]ACL, error)
	// AuthorizedOperations are those that the caller may do with a resource.
	AuthorizedOperations(t ResourceType, name string) Operations
}

// ResourceType is a kind of thing that permissions are about, numbered as in Kafka.
type ResourceType int8

// The types. ResourceAny is for filters.
const (
	ResourceAny             ResourceType = 1
	ResourceTopic           ResourceType = 2
	ResourceGroup           ResourceType = 3
	ResourceCluster         ResourceType = 4 // its only name is ClusterName
	ResourceTransactionalID ResourceType = 5
	ResourceDelegationToken ResourceType = 6
	ResourceUser            ResourceType = 7

	// ResourceSubject is a subject of the schema registry. Kafka has no such type, so its number leaves room for theirs.
	ResourceSubject ResourceType = 32
	// ResourceMQTTTopic is an MQTT topic. An ACL names such topics with a topic filter.
	ResourceMQTTTopic ResourceType = 33
)

// ClusterName is the name of the cluster as a resource.
const ClusterName = "kafka-cluster"

// PatternType says how the name of an ACL is meant, numbered as in Kafka.
type PatternType int8

// The types of pattern. The first two are for filters: any type, and all that concern a resource of that name.
const (
	PatternAny      PatternType = 1
	PatternMatch    PatternType = 2
	PatternLiteral  PatternType = 3 // the name itself, or * for all
	PatternPrefixed PatternType = 4
)

// Operation is what somebody may do or not, numbered as in Kafka.
type Operation int8

// The operations. OpAny is for filters, OpAll for ACLs.
const (
	OpAny             Operation = 1
	OpAll             Operation = 2
	OpRead            Operation = 3
	OpWrite           Operation = 4
	OpCreate          Operation = 5
	OpDelete          Operation = 6
	OpAlter           Operation = 7
	OpDescribe        Operation = 8
	OpClusterAction   Operation = 9
	OpDescribeConfigs Operation = 10
	OpAlterConfigs    Operation = 11
	OpIdempotentWrite Operation = 12
	OpCreateTokens    Operation = 13
	OpDescribeTokens  Operation = 14
)

// Operations is a set of them: bit n stands for operation n.
type Operations int32

// Permission is what an ACL says, numbered as in Kafka.
type Permission int8

// The permissions. PermissionAny is for filters.
const (
	PermissionAny Permission = 1
	Deny          Permission = 2
	Allow         Permission = 3
)

// ACL is one entry.
type ACL struct {
	Type    ResourceType `json:"type"`
	Name    string       `json:"name"`
	Pattern PatternType  `json:"pattern"`
	// Principal is as Principal.String has it; User:* is everybody.
	Principal string `json:"principal"`
	// Host is an address, or * for all.
	Host       string     `json:"host"`
	Operation  Operation  `json:"operation"`
	Permission Permission `json:"permission"`
}

// ACLFilter matches entries. Nil matches everything.
type ACLFilter struct {
	Type            ResourceType
	Name            *string
	Pattern         PatternType
	Principal, Host *string
	Operation       Operation
	Permission      Permission
}

// resourceNames and operationNames are those of the command line.
var (
	resourceNames = map[ResourceType]string{
		ResourceTopic: "topic", ResourceGroup: "group", ResourceCluster: "cluster",
		ResourceTransactionalID: "transactional-id",
		ResourceDelegationToken: "delegation-token", ResourceUser: "user", ResourceSubject: "subject",
		ResourceMQTTTopic: "mqtt-topic",
	}
	operationNames = map[Operation]string{
		OpAll: "all", OpRead: "read", OpWrite: "write", OpCreate: "create", OpDelete: "delete", OpAlter: "alter",
		OpDescribe:      "describe",
		OpClusterAction: "cluster-action", OpDescribeConfigs: "describe-configs", OpAlterConfigs: "alter-configs",
		OpIdempotentWrite: "idempotent-write",
		OpCreateTokens:    "create-tokens", OpDescribeTokens: "describe-tokens",
	}
)

func (t ResourceType) String() string { return resourceNames[t] }
func (op Operation) String() string   { return operationNames[op] }
