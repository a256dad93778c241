// Package ops has the table of operations that front ends can call, and the chain of interceptors that every call
// passes. ACLs, quotas, the audit log, metrics and traces are interceptors. They read the table, and name an operation
// only where it departs from the usual case.
//
//	op.go      the columns of the table
//	table.go   one entry for each operation
//	call.go    what an interceptor sees of a call
//	chain.go   how a call passes the interceptors
//	broker.go  api.Broker on top of the chain
package ops

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Op is an entry of the table. It is compared by address, and never changes.
type Op struct {
	// Name is the method's name. Metrics, audit events and spans show it.
	Name string
	// The caller needs Permission on the resource of type Resource that the call names (Call.Target). Package acl has
	// the further rules of operations that involve several resources. An entry without a permission is refused unless
	// it is Public.
	Resource   api.ResourceType
	Permission api.Operation
	Check      Check
	// Quota is the quota that the operation is charged to.
	Quota Quota
	// Audited marks an administrative change. Each call gets an audit event and a span.
	Audited bool
	// Span is the verb in the span names of an operation on records or messages. These spans are sampled.
	Span string
	// CountAs, unless it is empty, replaces Name in metrics. Uncounted leaves the operation out of them.
	CountAs   string
	Uncounted bool

	frames sync.Pool
}

// Check says when an operation's permission is checked.
type Check int8

const (
	// Once checks before the call.
	Once Check = iota
	// Twice is for calls that wait. The permission and the session are checked again before the call delivers.
	Twice
	// Filter lets everybody call, and removes the resources from the result on which the caller lacks the permission.
	Filter
	// Public operations reveal nothing about any resource.
	Public
)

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
)
