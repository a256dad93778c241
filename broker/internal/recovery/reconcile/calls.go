package reconcile

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// step numbers the steps of the package comment.
type step int

const (
	stepSkip step = iota + 1
	stepList
	stepSearch
	stepEnd
	stepFinish
)

type request struct {
	Recovery string // its ID
	Step     step
	Open     []openTransaction // stepSearch, stepEnd
	Gaps     []group.Gap       // stepFinish
}

type reply struct {
	// Led has the partitions that have done the step.
	Led      []transport.GroupID
	Findings []string
	Gaps     []group.Gap       // stepSkip
	Open     []openTransaction // stepList
	// Coordinated has what coordinators know of the producers of stepSearch. Committed has the transactions of which a
	// partition has a commit marker.
	Coordinated []coordinated
	Committed   []transactionID
}

func (r *reply) add(other reply) {
	r.Led = append(r.Led, other.Led...)
	r.Findings = append(r.Findings, other.Findings...)
	r.Gaps = append(r.Gaps, other.Gaps...)
	r.Open = append(r.Open, other.Open...)
	r.Coordinated = append(r.Coordinated, other.Coordinated...)
	r.Committed = append(r.Committed, other.Committed...)
}

type transactionID struct {
	Producer int64
	Number   uint64
}

// openTransaction is a transaction in one participant, with the marker that would end it there.
type openTransaction struct {
	txn.Marker
	Since time.Time
}

func (o *openTransaction) id() transactionID { return transactionID{o.ProducerID, o.Number} }

// coordinated is a coordinator's view of a producer.
type coordinated struct {
	txn.Latest
	Intact bool // the coordinator has kept its majority
}

// methodStep needs feature.Recovery.
var methodStep = calls.Method[request, reply]{Number: peercall.RecoveryReconcile,
	Request: func(f *calls.Fields, r *request) {
		calls.String(f, &r.Recovery)
		calls.Int(f, &r.Step)
		calls.List(f, &r.Open, openFields)
		calls.List(f, &r.Gaps, gapFields)
	},
	Response: func(f *calls.Fields, r *reply) {
		calls.List(f, &r.Led, calls.Uint[transport.GroupID])
		calls.List(f, &r.Findings, calls.String[string])
		calls.List(f, &r.Gaps, gapFields)
		calls.List(f, &r.Open, openFields)
		calls.List(f, &r.Coordinated, coordinatedFields)
		calls.List(f, &r.Committed, idFields)
	},
}

func gapFields(f *calls.Fields, g *group.Gap) {
	calls.Uint(f, &g.Partition)
	calls.Int(f, &g.From)
	calls.Int(f, &g.To)
}

func openFields(f *calls.Fields, o *openTransaction) {
	calls.TopicPartition(f, &o.TopicPartition)
	calls.Uint(f, &o.ID)
	calls.Int(f, &o.ProducerID)
	calls.Int(f, &o.Epoch)
	calls.Bool(f, &o.Commit)
	calls.Int(f, &o.CoordinatorEpoch)
	calls.Uint(f, &o.Number)
	calls.Time(f, &o.Since)
}

func coordinatedFields(f *calls.Fields, c *coordinated) {
	calls.String(f, &c.TransactionalID)
	calls.Int(f, &c.ProducerID)
	calls.Uint(f, &c.Number)
	state := int(c.State)
	calls.Int(f, &state)
	c.State = txn.State(state)
	calls.Bool(f, &c.Intact)
}

func idFields(f *calls.Fields, id *transactionID) {
	calls.Int(f, &id.Producer)
	calls.Uint(f, &id.Number)
}
