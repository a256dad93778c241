package ops

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Call is one call of an operation. Calls are reused, so an interceptor must keep neither a Call nor a pointer into it.
type Call struct {
	Op *Op
	// Context is what the broker gets. An interceptor may replace it.
	Context context.Context
	// Arg and Arg2 point to the arguments after the context, and Result to the result. An interceptor may change the
	// values that they point to. Slices and maps in the arguments belong to the caller: replace them, do not edit them.
	Arg, Arg2, Result any
	// Err is the error of the call as a whole.
	Err error

	chain    *chained
	frame    interface{ clearResult() }
	at       int // index of the running interceptor
	answered bool
	states   [interceptorsMax]State
}

// State is what one interceptor keeps between Before and After. It starts as the zero value.
type State struct {
	Value  any
	Began  time.Time
	waited time.Duration
}

// StartFetch starts to time a fetch, for FetchBegan.
func (s *State) StartFetch(req *api.FetchRequest) {
	if req.Waited == nil {
		req.Waited = &s.waited
	}
	s.Began = time.Now().Add(-*req.Waited)
}

// FetchBegan returns when a fetch would have begun if it had not waited for records.
func (s *State) FetchBegan(req *api.FetchRequest) time.Time { return s.Began.Add(*req.Waited) }

// State returns the state of the running interceptor.
func (c *Call) State() *State { return &c.states[c.at] }

// Caller returns who calls. The value must not be changed.
func (c *Call) Caller() *api.Caller { return &c.chain.caller }

// Answer, called in Before, skips the later interceptors and the broker. The running interceptor supplies the result.
func (c *Call) Answer() { c.answered = true }

// Rest returns the broker behind the running interceptor, for calls that the interceptor makes itself.
func (c *Call) Rest() api.Broker {
	return &chained{c.chain.broker, c.chain.caller, c.chain.interceptors[c.at+1:]}
}

// Partitions returns how many partitions a topic has for the caller: 0 if it does not exist.
func (c *Call) Partitions(topic string) (n int) {
	for _, t := range c.Rest().Metadata([]string{topic}).Topics {
		n += len(t.Partitions)
	}
	return n
}

// Fail discards the result and sets Err.
func (c *Call) Fail(err error) {
	c.frame.clearResult()
	c.Err = err
}

// Target returns the name of the topic, group, transactional ID or user that the first argument names. ok is false if
// arguments of that type name none. A request type outside package api supplies the name with a method Target.
func (c *Call) Target() (name string, ok bool) {
	switch a := c.Arg.(type) {
	case *string:
		return *a, true
	case *api.TopicPartition:
		return a.Topic, true
	case *api.AppendRequest:
		return a.Topic, true
	case *api.FetchAnywhereRequest:
		return a.Topic, true
	case *api.CreateTopicRequest:
		return a.Name, true
	case *api.DeleteTopicRequest:
		return a.Name, true
	case *api.AlterTopicRequest:
		return a.Name, true
	case *api.CreatePartitionsRequest:
		return a.Name, true
	case *api.AlterUserRequest:
		return a.Name, true
	case *api.QueueRef:
		return a.Queue, true
	case *api.ReceiveRequest:
		return a.Queue, true
	case *api.BrowseRequest:
		return a.Queue, true
	case *api.MemberRef:
		return a.Group, true
	case *api.JoinRequest:
		return a.Group, true
	case *api.SyncRequest:
		return a.Group, true
	case *api.NativeJoinRequest:
		return a.Group, true
	case *api.ConsumerHeartbeat:
		return a.Group, true
	case *api.SharedRequest:
		return a.Group, true
	case *api.ResetOffsetsRequest:
		return a.Group, true
	case *api.AlterGroupRequest:
		return a.Group, true
	case *api.TransactionRef:
		return a.TransactionalID, true
	case *api.InitTransactionsRequest:
		return a.TransactionalID, true
	case *api.TransactionOffsetsRequest:
		return a.TransactionalID, true
	case *api.EndTransactionRequest:
		return a.TransactionalID, true
	case interface{ Target() string }:
		return a.Target(), true
	}
	return "", false
}

// ItemErrors calls f with each error of a single partition, message or entry in the result.
func (c *Call) ItemErrors(f func(error)) {
	switch r := c.Result.(type) {
	case *[]api.FetchResult:
		eachError(*r, f, func(r *api.FetchResult) error { return r.Err })
	case *[]api.SentMessage:
		eachError(*r, f, func(m *api.SentMessage) error { return m.Err })
	case *api.SharedMessages:
		eachError(r.Partitions, f, func(p *api.SharedPartition) error { return p.Err })
	case *[]api.ElectResult:
		eachError(*r, f, func(r *api.ElectResult) error { return r.Err })
	case *[]error:
		if c.Op != DeleteOffsets { // metrics and spans report only its overall outcome
			eachError(*r, f, func(err *error) error { return *err })
		}
	}
}

func eachError[T any](items []T, f func(error), errorOf func(*T) error) {
	for i := range items {
		if err := errorOf(&items[i]); err != nil {
			f(err)
		}
	}
}

// FirstError returns Err, or else the first of ItemErrors.
func (c *Call) FirstError() error {
	first := c.Err
	c.ItemErrors(func(err error) {
		if first == nil {
			first = err
		}
	})
	return first
}

// spreadError moves Err to each item of the result, for the methods that cannot return an error for the whole call.
func (c *Call) spreadError() {
	if c.Err == nil {
		return
	}
	repeat := func(n int) { *c.Result.(*[]error), c.Err = slices.Repeat([]error{c.Err}, n), nil }
	switch c.Op {
	case Reassign:
		repeat(len(c.Arg.(*api.ReassignRequest).Partitions))
	case CreateACLs:
		repeat(len(*c.Arg.(*[]api.ACL)))
	case AlterQuotas:
		repeat(len(*c.Arg.(*[]api.QuotaChange)))
	case ElectLeaders:
		tps := c.Arg.(*api.ElectRequest).Partitions
		if tps == nil { // all partitions
			tps = []api.TopicPartition{{Partition: -1}}
		}
		var out []api.ElectResult
		for _, tp := range tps {
			out = append(out, api.ElectResult{TopicPartition: tp, Err: c.Err})
		}
		*c.Result.(*[]api.ElectResult), c.Err = out, nil
	}
}
