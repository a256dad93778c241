package txn

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
)

// step is one event's passage through a transactional ID: the producer that it changes, what it may use, and what came
// of it. It is pure: the same producer, event, time and limits give the same outcome on every replica.
type step struct {
	p *producer
	// at is in Unix ms, by the proposers' clocks, and never falls.
	at int64
	// room is how many bytes the machine's state may still grow.
	room    int64
	res     Result
	actions []Action
}

// run applies an event. After an error the producer is as before; only Init, which has to come again while a
// transaction is being ended, may have begun to end it.
func (s *step) run(ev Event) {
	switch e := ev.(type) {
	case *Init:
		s.init(e)
	case *Register:
		s.register(e)
	case *End:
		s.end(e)
	case *Abort:
		s.abort(e)
	case *Done:
		s.done(e)
	}
	if s.res.Err == nil && !s.res.NeedsSpare {
		id := s.p.answer()
		s.res.ProducerID, s.res.Epoch, s.res.Number = id.producerID, id.epoch, s.p.number
	}
}

func (s *step) fail(code api.Code, format string, args ...any) {
	s.res.Err = api.Errorf(code, "transactional ID %q: %s", s.p.id, fmt.Sprintf(format, args...))
}

func (s *step) fenced(who identity) {
	s.fail(api.CodeProducerFenced, "producer %d with epoch %d is not its current producer",
		who.producerID, who.epoch)
}

func (s *step) unknown(who identity) {
	s.fail(api.CodeUnknownProducer, "it does not belong to producer %d", who.producerID)
}

func (s *step) concurrent() {
	s.fail(api.CodeConcurrentTransactions, "its last transaction is being ended: try again shortly")
}

func (s *step) act(a Action) { s.actions = append(s.actions, a) }

// init gives the ID to a new producer, or to the same one with the next epoch.
func (s *step) init(e *Init) {
	p, who := s.p, identity{e.ProducerID, e.Epoch}
	renews := e.ProducerID >= 0
	switch {
	case p.fresh: // also where a producer comes back whose ID was forgotten
		s.create(e)
	case p.state.preparing():
		s.concurrent()
	case renews && p.was(who) && p.state != Ongoing:
		p.timeoutMs, p.updated = e.TimeoutMs, s.at // the answer got lost: the same again
	case renews && who != p.identity:
		s.fenced(who)
	case p.state == Ongoing:
		if s.decide(false, true, e.Spare) {
			if !renews {
				p.previous = nobody
			}
			s.concurrent()
		}
	case s.raise(e.Spare):
		if !renews {
			p.previous = nobody
		}
		p.state, p.timeoutMs, p.updated = Empty, e.TimeoutMs, s.at
	}
}

func (s *step) create(e *Init) {
	switch {
	case s.p.bytes() > s.room:
		s.fail(api.CodeStorageFull, "its coordinator partition has no room for another ID")
	case e.Spare < 0:
		s.res.NeedsSpare = true
	default:
		s.p.identity = identity{producerID: e.Spare}
		s.p.timeoutMs, s.p.updated = e.TimeoutMs, s.at
	}
}

// raise goes on to the next epoch, or to the spare producer ID when the epochs are used up. It returns false, and has
// changed nothing, if it needs one.
func (s *step) raise(spare int64) bool {
	p := s.p
	next := identity{p.producerID, p.epoch + 1}
	if p.epoch >= epochMax {
		if spare < 0 {
			s.res.NeedsSpare = true
			return false
		}
		next = identity{producerID: spare}
	}
	p.previous, p.identity = p.identity, next
	return true
}

func (s *step) register(e *Register) {
	p, who := s.p, identity{e.ProducerID, e.Epoch}
	switch {
	case p.ahead(who):
		s.concurrent()
	case p.fresh || e.ProducerID != p.producerID && !p.was(who):
		s.unknown(who)
	case who != p.identity:
		s.fenced(who)
	case p.state.preparing():
		s.concurrent()
	case s.fits(e.Partitions):
		if p.state != Ongoing {
			p.state, p.began = Ongoing, s.at
			p.number++
			s.act(Began)
		}
		for _, x := range e.Partitions {
			p.add(x)
		}
		p.updated = s.at
	}
}

func (s *step) fits(add []Participant) bool {
	need := int64(0)
	for _, x := range add {
		if !s.p.has(x) {
			need += x.bytes()
		}
	}
	if need > s.room {
		s.fail(api.CodeStorageFull, "its coordinator partition has no room for %d more partitions of a transaction", len(add))
		return false
	}
	return true
}

// end answers by the KIP-890 table in docs/internals/coordinators.md: a client is right with its current identity,
// or with its previous one if it repeats a request.
func (s *step) end(e *End) {
	p, who := s.p, identity{e.ProducerID, e.Epoch}
	switch {
	case e.Raise && p.ahead(who):
		s.concurrent()
	case p.fresh || e.ProducerID != p.producerID && !p.was(who):
		s.unknown(who)
	case p.was(who):
		// An old client's own abort keeps its epoch. So this abort was the coordinator's, and the request repeats nothing.
		overruled := !e.Raise && !p.state.committed()
		if p.state == Empty || p.state == Ongoing || overruled {
			s.fenced(who)
			return
		}
		s.repeated(e.Commit)
	case who != p.identity:
		s.fenced(who)
	case p.state == Ongoing:
		s.decide(e.Commit, e.Raise, e.Spare)
	case e.Raise:
		s.endNothing(e)
	case p.state == Empty:
		s.nothingToEnd()
	default:
		s.repeated(e.Commit)
	}
}

func (s *step) nothingToEnd() {
	s.fail(api.CodeInvalidTransactionState, "there is no transaction to end (%v)", s.p.state)
}

// repeated answers a request whose decision was made before.
func (s *step) repeated(commit bool) {
	switch {
	case commit != s.p.state.committed():
		s.fail(api.CodeInvalidTransactionState, "its last transaction had a different outcome (%v)", s.p.state)
	case s.p.state.preparing():
		s.concurrent()
	}
}

// endNothing ends a transaction that never got as far as the coordinator. The client aborts to be on the safe side, and
// gets its next epoch all the same: what it may have on its way is refused from then on.
func (s *step) endNothing(e *End) {
	switch {
	case s.p.state.preparing(): // with the last epoch of a producer ID, which only markers have
		s.fenced(identity{e.ProducerID, e.Epoch})
	case e.Commit:
		s.nothingToEnd()
	case s.raise(e.Spare):
		s.p.state, s.p.updated = CompleteAbort, s.at
	}
}

// decide ends the transaction for good; what remains is to write its markers. raise fences the epoch that it was made
// with. It returns false, and has changed nothing, if the epochs are used up and spare is no new producer ID.
func (s *step) decide(commit, raise bool, spare int64) bool {
	p := s.p
	if raise {
		if p.epoch >= epochMax {
			if spare < 0 {
				s.res.NeedsSpare = true
				return false
			}
			p.next = spare
		}
		p.previous = p.identity
		p.epoch++
	}
	if !raise {
		p.previous = nobody // it has used its current identity since
	}
	p.state, p.updated = PrepareAbort, s.at
	if commit {
		p.state = PrepareCommit
	}
	s.act(Decided)
	return true
}

// abort raises the epoch, so that nothing more comes of the transaction. The client may go on: it learns its new epoch
// when it asks for one or, in the newer protocol, aborts too.
func (s *step) abort(e *Abort) {
	if s.p.state != Ongoing || s.p.number != e.Number {
		s.res.TooLate = true
		return
	}
	s.decide(false, true, e.Spare)
}

func (s *step) done(e *Done) {
	p := s.p
	if !p.state.preparing() || p.number != e.Number {
		return
	}
	p.identity, p.next = p.answer(), -1
	if p.state.committed() {
		p.state = CompleteCommit
	} else {
		p.state = CompleteAbort
	}
	p.participants, p.updated = nil, s.at
	s.act(Completed)
}
