package ops

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// NamesMax is how many resources of one kind an audit event names.
	NamesMax = 10
	// nameMax is how many bytes of a name an audit event keeps.
	nameMax = 512
)

// Event describes a call for the audit log.
type Event struct {
	// On names what the call changes. If it is nil, the log names the target.
	On      []string
	Details Details
	// Err, unless it is nil, replaces Call.FirstError as the outcome.
	Err error
	// Omit leaves the call out of the log.
	Omit bool
	// Refused, unless it is empty, makes the event a refusal of this action. It is for refusals that no ACL decides.
	// Err is then the reason.
	Refused string
}

// ConnectAction is the action of an audit event about a refused connection.
const ConnectAction = "connect"

// ConnectionEvent describes a call that opens a connection or a session. Only a refusal is logged: a failure of the
// cluster is none, and neither is a client that gives up.
func ConnectionEvent(err error, on []string) Event {
	code := api.CodeOf(err)
	unavailable := code.Retriable() && code != api.CodeThrottled
	unclassified := code == api.CodeInternal && OwnOutcome(err) == ""
	if err == nil || unavailable || unclassified {
		return Event{Omit: true}
	}
	return Event{Refused: ConnectAction, On: on, Err: err}
}

// Details are what a call asked for, by name. They must hold no secret.
type Details map[string]any

// Clip bounds a name that nobody has checked, which may be as long as a request.
func Clip(name string) string {
	if len(name) <= nameMax {
		return name
	}
	return name[:nameMax] + "..."
}

// On names resources of one kind, for Event.On.
func On(kind string, names ...string) []string {
	out := make([]string, min(len(names), NamesMax))
	for i := range out {
		out[i] = kind + " " + Clip(names[i])
	}
	return out
}

// OnPartitions is On for partitions.
func OnPartitions(tps ...api.TopicPartition) []string {
	names := make([]string, min(len(tps), NamesMax))
	for i := range names {
		names[i] = fmt.Sprintf("%s/%d", tps[i].Topic, tps[i].Partition)
	}
	return On("partition", names...)
}

// OnBroker is On for a broker.
func OnBroker(id api.BrokerID) []string { return On("broker", fmt.Sprint(id)) }

// AuditTarget returns an Op.Audit that names the target as a resource of a kind.
func AuditTarget(kind string) func(*Call) Event {
	return func(c *Call) Event {
		name, _ := c.Target()
		return Event{On: On(kind, name)}
	}
}

// withObjects adds the catalog objects that a request writes. It omits their values, which may hold secrets.
func (d Details) withObjects(writes []api.ObjectWrite) Details {
	for _, w := range writes[:min(len(writes), NamesMax)] {
		key := "objects_set"
		if len(w.Value) == 0 {
			key = "objects_deleted"
		}
		names, _ := d[key].([]string)
		d[key] = append(names, Clip(w.Kind+" "+w.Name))
	}
	return d
}

type namedError interface {
	error
	Outcome() string
}

// OwnOutcome returns the name that metrics and the audit log show for a feature's own error type, which has a method
// Outcome. For other errors it returns "", and they show the api.Code.
func OwnOutcome(err error) string {
	if e, ok := errors.AsType[namedError](err); ok {
		return e.Outcome()
	}
	return ""
}
