// Package ops declares what an operation is, and has the chain of interceptors that every call of one passes.
//
// Each operation has one entry, an Op, with its permission, its rule for tenants, its quota and its audit event. ACLs,
// tenants, quotas, the audit log, metrics and traces are interceptors that read the entry. The entries of api.Broker's
// methods are in this package. A feature declares its own in its own package, with Declare.
//
//	op.go        the fields of an entry
//	guard.go     what an entry's functions use to check permissions
//	tags.go      the checks that accept RabbitMQ's user tags
//	event.go     what they use to describe a change for the audit log
//	call.go      what an interceptor sees of a call
//	chain.go     how a call passes the interceptors
//	broker.go    api.Broker on top of the chain
//	options.go   the calls of api.Queues that have options
//	table_*.go   the entries of api.Broker, by subject
//	partial.go   calls that are refused for some of their partitions
//	settings.go  the permissions that settings of topics and groups need
package ops

import (
	"context"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Op is the entry of an operation. It is compared by address, and never changes. Its functions are optional.
type Op struct {
	// Name is the method's name. Metrics, audit events and spans show it.
	Name string

	// The caller needs Permission on the resource of type Resource that the call names (Call.Target). An entry without
	// them is refused unless it is Public.
	Resource   api.ResourceType
	Permission api.Operation
	Check      Check
	// Authorize replaces the check of Permission, for an operation that needs another check first or accepts another
	// permission. It also runs if Check is Filter or Public.
	Authorize func(Guard) error
	// Also checks the further resources of a call that has passed Permission or Authorize.
	Also func(Guard) error
	// Narrow runs once for a call that is allowed. It may restrict the request, or answer it.
	Narrow func(Guard)
	// Hide removes from the result what the caller may not see. It also runs after an error. An entry whose Check is
	// Filter is refused without it.
	Hide func(Guard)
	// GiveBack releases what a call has taken, if it fails the second check of Twice.
	GiveBack func(Guard)

	// Tenant says how the operation serves the users of a tenant. They are refused an entry without it.
	Tenant Tenant
	// TranslateResult is for InResult with a type that cannot implement tenancy.Translatable, such as a slice.
	TranslateResult func(*Call, *tenancy.Translator)

	// Quota is the quota that the operation is charged to.
	Quota Quota
	// Mutations returns how many partitions a call creates or deletes, for the quota of that name. The default is 1.
	Mutations func(*Call) int

	// Audited marks an administrative change. Each call gets an audit event and a span.
	Audited bool
	// Audit describes a call that has returned. Without it, the event names the target and has no details. With it, an
	// operation that is not Audited has events too.
	Audit func(*Call) Event
	// BeforeAudit runs before the call, and leaves in Call.State what Audit needs.
	BeforeAudit func(*Call)

	// Span is the verb in the span names of an operation on records or messages. These spans are sampled.
	Span string
	// CountAs, unless it is empty, replaces Name in metrics. Uncounted leaves the operation out of them.
	CountAs   string
	Uncounted bool
	// Routed returns the traffic of a successful call, for the metrics of routed messages. It counts as published if
	// Quota is ProduceBytes, and else as delivered.
	Routed func(*Call) (messages, bytes int)

	method any
	frames sync.Pool
}

// Method returns the method expression that was given to Declare. It is nil for the methods of api.Broker.
func (op *Op) Method() any { return op.method }

// declared is written only during the initialization of packages.
var declared []*Op

// Declare returns op, for a variable of the package that declares the method. A Call of op has an *A as its Arg, and an
// *R as its Result.
func Declare[T, A, R any](method func(T, context.Context, A) (R, error), op *Op) *Op {
	op.method = method
	return declare(op)
}

func declare(op *Op) *Op {
	declared = append(declared, op)
	return op
}

// Declared returns the entries of all packages in the program.
func Declared() []*Op { return slices.Clone(declared) }

// Check says when an operation's permission is checked.
type Check int8

const (
	// Once checks before the call.
	Once Check = iota
	// Twice is for calls that wait. The permission and the session are checked again before the call delivers.
	Twice
	// Filter lets everybody call. Hide removes the resources from the result on which the caller lacks the permission.
	Filter
	// Public operations reveal nothing about any resource.
	Public
)

// HasPermission reports whether an entry says enough about its permission to be allowed to anybody.
func (op *Op) HasPermission() bool {
	if op.Check == Public {
		return true
	}
	if op.Check == Filter && op.Hide == nil {
		return false
	}
	return op.Resource != 0 && op.Permission != 0
}

// Tenant says where a call of a tenant's user has names that must be translated. Errors are always translated.
//
// InArg, InArg2 and InResult can be combined. The value must be a string, a type of package api or a
// tenancy.Translatable. A call with any other type fails.
type Tenant uint8

const (
	// InArg translates the first argument.
	InArg Tenant = 1 << iota
	// InArg2 translates the second argument.
	InArg2
	// InResult translates the result, and removes what belongs to other tenants.
	InResult
	// InContext leaves names as they are. The implementation gets the tenant from tenancy.FromContext.
	InContext
	// NoNames is for a call that names nothing that is stored.
	NoNames
	// Answered is for a call that does not reach the broker. The tenant interceptor supplies the result.
	Answered
	// NoTenants refuses the users of a tenant, whatever their ACLs say.
	NoTenants
)

// ServesTenants reports whether the users of a tenant can call an operation.
func (op *Op) ServesTenants() bool { return op.Tenant != 0 && op.Tenant&NoTenants == 0 }

// Quota is a class of quotas.
type Quota int8

const (
	// NoQuota operations use only request time, which front ends report with Busy.
	NoQuota Quota = iota
	// ProduceBytes counts the records or messages of the request.
	ProduceBytes
	// FetchBytes counts the records or messages of the result.
	FetchBytes
	// Mutations counts the partitions that are created or deleted.
	Mutations
	// RequestTime counts the duration of the call.
	RequestTime
	// PushedBytes counts the messages that the broker delivers to a consumer. The argument must be an Observable.
	PushedBytes
)

// Observable is a request that registers a consumer.
type Observable interface {
	// Observe makes the consumer report the number and size of its deliveries.
	Observe(report func(messages, bytes int))
}

// These abbreviate the entries of this package.
const (
	topic, group, txnID, cluster = api.ResourceTopic, api.ResourceGroup, api.ResourceTransactionalID, api.ResourceCluster

	read, write, create, remove = api.OpRead, api.OpWrite, api.OpCreate, api.OpDelete
	describe, describeConfigs   = api.OpDescribe, api.OpDescribeConfigs
	alter, alterConfigs         = api.OpAlter, api.OpAlterConfigs
)
