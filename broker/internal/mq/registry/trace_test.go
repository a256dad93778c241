package registry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/machinetest"
)

// TestTraces plays the stories in testdata. "->" gives the outcome of a command, and the version after it.
//
//	begin-lease BROKER [epoch=E]   a broker begins a lease, in place of its lease with epoch E
//	end-lease BROKER epoch=E       the leader ends a lease
//	VERB KIND NAME                 a broker's command. VERB is create, put, delete or delete-unused
//	    [vhost=V] [to=DESTINATION] [id=N] [owner=BROKER/EPOCH] [revision=N] [value=V] [auto-delete]
//	    [by=EPOCH] [slot=N] [sequence=N]   the sender's lease, which is 1 by default, and the command's identity
//	restore                        a backup of the state begins a new cluster
func TestTraces(t *testing.T) {
	subject := machinetest.Subject[*Machine]{New: newMachine, Describe: describe, Derived: derived}
	machinetest.Play(t, subject, func(s *machinetest.Story[*Machine]) func(*machinetest.Event) []string {
		return (&tracer{Story: s}).play
	})
}

var (
	kindNames = map[Kind]string{Lease: "lease", VHost: "vhost", Policy: "policy", Exchange: "exchange", Queue: "queue",
		QueueBinding: "queue-binding", ExchangeBinding: "exchange-binding", Copies: "copies"}
	verbNames = map[string]Verb{"create": Create, "put": Put, "delete": Delete, "delete-unused": DeleteUnused,
		"begin-lease": beginLease, "end-lease": endLease}
	outcomeNames = map[Outcome]string{Done: "done", Conflict: "conflict", InUse: "in use", Full: "full",
		expired: "expired"}
)

type tracer struct {
	*machinetest.Story[*Machine]
	sequence uint64 // the highest so far
}

func (tr *tracer) play(e *machinetest.Event) []string {
	if e.Verb == "restore" {
		if err := tr.Machine.AfterRestore(nil); err != nil {
			e.Fail(err.Error())
		}
		return nil
	}
	applied := tr.Apply(joinCommands([][]byte{tr.command(e)}))
	results, ok := applied.([]result)
	if !ok {
		return []string{fmt.Sprint("-> ", applied)}
	}
	return []string{fmt.Sprintf("-> %s, version %d", outcomeNames[results[0].outcome], results[0].version)}
}

func (tr *tracer) command(e *machinetest.Event) []byte {
	verb := machinetest.Choose(e, verbNames, e.Verb)
	if verb >= beginLease {
		owner := mq.Owner{Broker: api.BrokerID(e.Number(e.Next())), Epoch: uint64(e.Number(e.Option("epoch")))}
		return leaseCommand(verb, owner, mq.QueueID{})
	}
	c := Command{Verb: verb, Entry: entryOf(e), slot: uint8(e.Number(e.Option("slot")))}
	c.epoch = cmp.Or(uint64(e.Number(e.Option("by"))), 1)
	c.sequence = cmp.Or(uint64(e.Number(e.Option("sequence"))), tr.sequence+1)
	tr.sequence = max(tr.sequence, c.sequence)
	return putCommand(nil, c)
}

func entryOf(e *machinetest.Event) (out Entry) {
	kinds := map[string]Kind{}
	for kind, name := range kindNames {
		kinds[name] = kind
	}
	out.Kind = machinetest.Choose(e, kinds, e.Next())
	if out.Kind == VHost {
		out.VHost = e.Next()
	} else {
		out.Name = e.Next()
		out.VHost = cmp.Or(e.Option("vhost"), mq.DefaultVHost)
	}
	out.Destination = e.Option("to")
	out.ID[0] = byte(e.Number(e.Option("id")))
	broker, epoch := e.Pair(e.Option("owner"), "/")
	out.Owner = mq.Owner{Broker: api.BrokerID(broker), Epoch: uint64(epoch)}
	out.Revision = uint8(e.Number(e.Option("revision")))
	out.Value = e.Option("value")
	out.AutoDelete = e.Flag("auto-delete")
	return out
}

func describeKey(k Key) string {
	if k.Kind == VHost {
		return "vhost " + k.VHost
	}
	name := kindNames[k.Kind] + " " + k.Name
	if k.isBinding() {
		name += " to " + k.Destination
	}
	if k.Kind != Lease && k.VHost != mq.DefaultVHost {
		name += " in " + k.VHost
	}
	return name
}

func describe(m *Machine) map[string]string {
	out := map[string]string{}
	for key, e := range m.current().entries {
		var facts []string
		note := func(present bool, format string, args ...any) {
			if present {
				facts = append(facts, fmt.Sprintf(format, args...))
			}
		}
		note(e.ID[0] != 0, "id %d", e.ID[0])
		note(e.Kind == Lease, "epoch %d", e.Owner.Epoch)
		note(e.Kind != Lease && e.Owner.Epoch != 0, "owner %d/%d", e.Owner.Broker, e.Owner.Epoch)
		note(e.Revision != 0, "revision %d", e.Revision)
		note(e.Value != "", "value %s", e.Value)
		note(e.AutoDelete, "auto-delete")
		out[describeKey(key)] = strings.Join(facts, ", ")
	}
	return out
}

func derived(m *Machine) any {
	s, children := m.current(), map[Key][]Key{}
	for parent, entries := range s.children {
		for _, e := range slices.SortedFunc(maps.Keys(entries), byKey) {
			children[parent] = append(children[parent], e.Key)
		}
	}
	return []any{children, s.outgoing, s.counts, s.bytes, m.leases()}
}
