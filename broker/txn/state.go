package txn

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// State is where a transactional ID stands. The numbers are stored: never change them.
type State uint8

// The states, under Kafka's names.
const (
	// Empty: the ID has a producer that has not begun a transaction yet.
	Empty State = iota
	// Ongoing: a transaction has begun, and nothing is decided.
	Ongoing
	// PrepareCommit: the transaction is committed, for good. Its markers are being written.
	PrepareCommit
	// PrepareAbort: the transaction is aborted, for good. Its markers are being written.
	PrepareAbort
	// CompleteCommit: the last transaction was committed, and all its markers are written.
	CompleteCommit
	// CompleteAbort: the last transaction was aborted, and all its markers are written.
	CompleteAbort
	states
)

func (s State) String() string { return api.TransactionStates[s] }

// preparing says that a decision is being carried out.
func (s State) preparing() bool { return s == PrepareCommit || s == PrepareAbort }

// committed says that the last decision was to commit.
func (s State) committed() bool { return s == PrepareCommit || s == CompleteCommit }

// Participant is a partition with records of a transaction, or a coordinator partition with offsets of it.
type Participant struct {
	api.TopicPartition
	// ID tells the partition from a later one of the same name.
	ID api.PartitionID
}

func compareParticipants(a, b Participant) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.ID, b.ID))
}

// identity is what a producer signs its requests with.
type identity struct {
	producerID int64
	epoch      int16
}

// epochMax is the highest epoch that a producer gets. The one after it is for the markers of its last transaction; then
// it gets a new producer ID.
const epochMax = 32766

// nobody is an identity that no request has.
var nobody = identity{producerID: -1, epoch: -1}

// producer is all about one transactional ID: who has it now, and its transaction.
type producer struct {
	id string // transactional

	// identity is the current one. While a decision is carried out, it is the one in the markers.
	identity
	// previous is the identity that the same client had before. It may come back with that one if an answer got lost.
	// nobody: another client has taken the ID over.
	previous identity
	// next is the producer ID to go on with after this transaction, if the epochs of the current one are used up; else
	// -1.
	next int64

	timeoutMs int32
	state     State
	// number counts the transactions of this ID. It tells two of the same epoch apart.
	number       uint64
	began        int64         // of the transaction, Unix ms
	updated      int64         // Unix ms
	participants []Participant // sorted; none unless Ongoing or preparing

	fresh bool // not stored in the machine yet
	// heard is when this broker heard of the transaction, by its monotonic clock. It is not replicated.
	heard time.Time
}

func newProducer(id string) *producer {
	return &producer{id: id, identity: nobody, previous: nobody, next: -1, fresh: true}
}

// answer is the identity that the client goes on with.
func (p *producer) answer() identity {
	if p.next >= 0 {
		return identity{producerID: p.next}
	}
	return p.identity
}

// ahead says that a client has gone on to its next transaction while the markers of its last one are being written.
// That is its right: End answers without waiting for slow markers.
func (p *producer) ahead(who identity) bool { return p.state.preparing() && who == p.answer() }

// open says that the producer has a transaction whose markers are not all written.
func (p *producer) open() bool { return p.state == Ongoing || p.state.preparing() }

// was says that who is the client's previous identity.
func (p *producer) was(who identity) bool { return who != nobody && who == p.previous }

func (p *producer) has(x Participant) bool {
	_, found := slices.BinarySearchFunc(p.participants, x, compareParticipants)
	return found
}

func (p *producer) add(x Participant) {
	if i, found := slices.BinarySearchFunc(p.participants, x, compareParticipants); !found {
		p.participants = slices.Insert(p.participants, i, x)
	}
}

// Estimated sizes in memory, in bytes. They are part of the replicated behaviour, as a limit counts them.
const (
	producerBytes    = 256
	participantBytes = 48
)

func (x Participant) bytes() int64 { return participantBytes + int64(len(x.Topic)) }

func (p *producer) bytes() int64 {
	n := producerBytes + 2*int64(len(p.id))
	for _, x := range p.participants {
		n += x.bytes()
	}
	return n
}
