// Package election gives a Raft group a new leader as soon as it is evident that it has none, without waiting for a
// timeout.
//
// Left alone, hashicorp/raft notices a dead leader when it has heard nothing for HeartbeatTimeout, or up to three times
// that. Then the candidate has to wait until a quorum has noticed it, too, since nobody grants a pre-vote while it
// believes in a leader. With timeouts that are short enough for a quick failover, every pause on a busy machine becomes
// an election.
//
// An Elector acts on evidence instead:
//
//   - The leader's broker is gone (transport.Gone): its connections are closed and it refuses new ones, or it has
//     fallen silent as a whole.
//   - The leader's broker says, or shows, that it does not lead the group (transport.Group.Disowned).
//   - The leader's broker is sick, or the leader commits nothing (also transport.Group.Disowned).
//   - There is no leader: the group is new or was just opened, or the leader has stepped down.
//
// On a leader, the Elector finds out whether a quorum still agrees with it (round.go).
//
// # What it does
//
// When there is evidence, the group's voters take turns in the order of the configuration. The first one tries at once,
// each other one Stagger later than the one before it. A try is a round of pre-votes (Raft dissertation, section 9.6),
// which the Elector asks for and counts itself. A voter grants a pre-vote on three conditions: it knows of no leader,
// or has evidence of its own against the leader's broker; its log is not ahead of the candidate's; and it is not in a
// try itself that comes first in the order. A voter that has granted one holds back for a while, or until there is a
// leader. With a quorum of pre-votes the Elector has raft stand for election (transport.Group.Campaign). Votes, and
// everything else that is binding, are raft's. Groups that nobody has written to lately begin one Stagger later.
//
// # Why it does no harm
//
//   - Safety does not rest on the Elector. Terms, votes and logs are raft's, and raft votes once per term, whatever
//     made the candidate stand.
//   - False evidence of one broker, such as a cut link to the leader, gets no quorum of pre-votes, since the others
//     hear the leader. If a quorum has false evidence, or the leader comes back at that moment, leadership moves once.
//     The old leader learns of the new term and follows.
//   - Tries become ever rarer, down to one in five seconds. A replica starts at most one election per CampaignPause.
//     Raft's own timeouts remain as the last resort.
//
// # Why not otherwise
//
// raft.ReloadConfig with a short HeartbeatTimeout would wake a follower. But raft requires LeaderLeaseTimeout <=
// HeartbeatTimeout, and the lease cannot be reloaded. So the follower would still wait out the lease, and a short lease
// makes leaders step down at every pause. TimeoutNow alone would skip the pre-votes.
package election

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/transport"
)

const (
	// Stagger is the pause between the first tries of a group's voters. It is longer than a round of pre-votes and the
	// messages of an election take.
	Stagger = 40 * time.Millisecond
	// vacancy is how long a group without a known leader is left alone. Most elections end within that time, and a
	// restarted replica hears its leader.
	vacancy = 250 * time.Millisecond
	// openPause is vacancy for a replica that was just opened.
	openPause = 100 * time.Millisecond
	// holdBack is how long a voter that has granted a pre-vote leaves the field to the candidate: it neither stands
	// itself nor grants another pre-vote.
	holdBack = 300 * time.Millisecond
	// crowdedFactor is how much longer holdBack is while many groups elect leaders (see patience).
	crowdedFactor = 5
	// precedence is how long a voter may insist on its turn: it refuses candidates that come after it in the
	// configuration and whose logs are no longer than its own, and stands itself instead.
	precedence = time.Second
	// firstOpens is how long a voter that was just opened leaves the field to the first one in the configuration, the
	// preferred leader, so that leadership need not move right after the election. The first voter may open its replica
	// later than the others. If it is open and waits for a place, it gets the same time again, up to firstWaits times. So
	// does one whose broker has yet to open it while many groups elect leaders, which takes long on a busy machine.
	// If its broker is gone, it gets firstStarts: that broker may be starting, too.
	firstOpens  = 3 * time.Second
	firstWaits  = 4
	firstStarts = 2 * time.Second
	// CampaignPause is the least time between two elections that one replica starts.
	CampaignPause = time.Second
	// hungDelay is how much later a voter whose disk hangs has its turn. It may have the only complete log, and only one
	// of its files may be affected.
	hungDelay = time.Second
	// slowly is the pause between tries once many have been in vain.
	slowly = 5 * time.Second
)

// closedPause makes the pause longer while a voter has yet to open its replica. That voter asks for pre-votes itself
// once it has.
const closedPause = 16

// The voters of a new group open their replicas within milliseconds of one another, and a client waits for its leader.
// So the first voter repeats a try that came too early up to eagerTries times, unless many groups elect leaders.
const (
	eagerTries = 8
	eagerPause = time.Millisecond
)

// pauses are between the tries of one situation, about three seconds altogether. They are short at first, since the
// other voters may notice the situation a moment later, or open a new group a moment later. After the last one, tries
// are slowly apart.
var pauses = []time.Duration{
	15 * time.Millisecond, 15 * time.Millisecond, 25 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	50 * time.Millisecond,
	100 * time.Millisecond, 200 * time.Millisecond, 400 * time.Millisecond, 800 * time.Millisecond,
	1600 * time.Millisecond,
}

// Raft is the part of *raft.Raft that is used, and the end of its log: see WithStats.
type Raft interface {
	State() raft.RaftState
	CurrentTerm() uint64
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
	GetConfiguration() raft.ConfigurationFuture
	LastIndex() uint64
	CommitIndex() uint64
	// LastEntry is the end of the log, or of the snapshot if that is further.
	LastEntry() (index, term uint64)
}

// Group is the part of *transport.Group that is used.
type Group interface {
	Gone(raft.ServerAddress) bool
	Hears(raft.ServerAddress) bool
	Quiet() bool
	WatchGone(func(raft.ServerAddress, bool)) (cancel func())
	SetPreVoteHandler(func(*raft.RequestPreVoteRequest) (granted, answered bool))
	SetVoteHandler(func(*raft.RequestVoteRequest))
	RequestPreVote(raft.ServerID, raft.ServerAddress, *raft.RequestPreVoteRequest, *raft.RequestPreVoteResponse) error
	Campaign(stuck uint64) bool
	StepDown(term uint64) bool
	LocalAddr() raft.ServerAddress
	SetClaimant(transport.Claimant)
	TellClaims()
	Disowned(leader raft.ServerAddress, term uint64) bool
	Silence(id raft.ServerID, term uint64) (silence time.Duration, ok bool)
	Follower(id raft.ServerID, term uint64) (transport.Follower, bool)
}

var (
	_ Raft  = WithStats{}
	_ Group = (*transport.Group)(nil)
)

// Elector watches over one group's leadership on one replica. An idle Elector has no goroutine and no running timer.
type Elector struct {
	raft      Raft
	group     Group
	id        raft.ServerID
	log       hclog.Logger
	now       func() time.Time
	sendAgain func()

	places *Places // nil: no limit

	lags    map[raft.ServerID]*lag // this and the next two are only Round's
	term    uint64                 // of lags
	yielded time.Time              // when raft was last asked to step down

	lostQuorum atomic.Uint64 // the term in which that was

	unwatch func()
	wg      sync.WaitGroup // the try under way

	mu       sync.Mutex
	closed   bool
	opened   time.Time // or bootstrapped; zero: there has been a leader since
	waits    int       // see waitAgain
	timer    *time.Timer
	idle     bool      // without a vote: there is nothing to try
	pending  bool      // timer is set; when it fires is due
	due      time.Time //
	trying   bool
	asked    bool      // by a candidate with a lesser claim, during the try
	tries    int       // in this situation
	eager    int       // how many of eagerTries are left
	unplaced bool      // the next try has yet to wait for this replica's turn
	claim    time.Time // until then this replica is in a try with pre-votes asked for
	held     held
	place    place
	insisted time.Time // when this vacancy's first candidate with a lesser claim was refused; zero: none was
	campaign time.Time // when raft was last made to stand
	later    uint64    // the latest term that a voter has answered with; only a try's
	standing uint64    // the term in which raft was seen to stand,
	stood    time.Time // and since when
	// overtaken is the later term that this leader was told of, and overtook when.
	overtaken uint64
	overtook  time.Time
}

// New starts an Elector. id is this replica's Raft ID. The caller tells the Elector what raft observes (Observe), and
// when the group was bootstrapped (Consider). places are shared by all groups of the broker; nil means no limit.
//
// sendAgain makes raft send to all followers again, as any proposal does. It must not block. It may be nil if raft's
// CommitTimeout is short.
func New(r Raft, g Group, id raft.ServerID, places *Places, sendAgain func(), log hclog.Logger) *Elector {
	e := &Elector{raft: r, group: g, id: id, log: log, now: time.Now, sendAgain: sendAgain, places: places}
	e.timer = time.AfterFunc(time.Hour, e.fire)
	e.timer.Stop()
	g.SetPreVoteHandler(e.answer)
	g.SetVoteHandler(e.admit)
	e.unwatch = g.WatchGone(e.peerGone)
	g.SetClaimant(e)
	e.open(openPause)
	return e
}

// open begins with the tries of a replica that was just opened or bootstrapped.
func (e *Elector) open(wait time.Duration) {
	s := e.look()
	if s.vacant {
		e.mu.Lock()
		e.opened, e.waits = e.now(), 0
		e.mu.Unlock()
	}
	e.begin(s, wait, Stagger)
}

// Close waits for a try under way. Close the group first, which ends the requests of that try.
func (e *Elector) Close() {
	e.unwatch()
	e.mu.Lock()
	e.closed = true
	e.timer.Stop()
	e.mu.Unlock()
	e.wg.Wait()
	e.leave()
}

// Observe takes what raft's observer is told. It notices the end of a leadership, and has the other brokers told of it.
// It does not block.
func (e *Elector) Observe(o *raft.Observation) {
	switch o := o.Data.(type) {
	case raft.LeaderObservation:
		if o.LeaderAddr == "" {
			// The observer may be called from within raft; only the timer looks.
			e.begin(nil, vacancy, Stagger)
			return
		}
		e.mu.Lock()
		e.insisted, e.opened = time.Time{}, time.Time{}
		e.mu.Unlock()
		e.leave()
	case raft.RaftState:
		e.group.TellClaims()
	case raft.RequestVoteRequest:
		if len(o.ID) > 0 { // else admit has
			e.leaveField(raft.ServerID(o.ID), o.Term, position{o.LastLogIndex, o.LastLogTerm})
		}
	}
}

// leaveField holds this replica back for a candidate that asks for votes. A second candidate would stand in the same
// term, or depose the winner. The Elector looks soon afterwards whether there is a leader.
func (e *Elector) leaveField(candidate raft.ServerID, term uint64, last position) {
	e.mu.Lock()
	e.held = held{candidate: candidate, term: term, last: last, since: e.now(), span: e.patience()}
	e.mu.Unlock()
	e.begin(nil, Stagger, Stagger)
}

// held is a candidate that the field is left to.
type held struct {
	candidate raft.ServerID
	term      uint64 // that it stands in
	last      position
	since     time.Time
	span      time.Duration // at the longest
}

// patience is how long an election may take: holdBack as a rule, and much longer while so many groups elect leaders
// that messages and disks are late. More candidates would only make more work then.
func (e *Elector) patience() time.Duration {
	if e.places.crowded() {
		return crowdedFactor * holdBack
	}
	return holdBack
}

// until returns the time until which this replica leaves the field to the candidate.
//
// That time is over at once if a leader of the candidate's term, or of a later one, was known: then the election has
// ended, and a leader that is gone again has to be replaced. It is short if the candidate lacks entries that this
// replica has: then the candidate will most likely not be elected.
func (h *held) until(leader raft.ServerAddress, term uint64, last position) time.Time {
	switch {
	case h.candidate == "" || leader != "" && term >= h.term:
		return time.Time{}
	case last.ahead(h.last):
		return h.since.Add(Stagger)
	}
	return h.since.Add(h.span)
}

// Consider acts at once if there is no leader. It is for a group that was bootstrapped this moment.
func (e *Elector) Consider() {
	e.open(0)
	if s := e.look(); !s.vacant || s.rank != 0 {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.eager = eagerTries
	e.schedule(0) // the first voter has no rival yet, so it needs no jitter
}

// retriesEagerly reports whether a try that has found a voter's replica closed is repeated after eagerPause. Such a try
// does not count.
func (e *Elector) retriesEagerly() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.eager == 0 || e.places.crowded() {
		return false
	}
	e.eager--
	e.tries = max(e.tries-1, 0)
	return true
}

// peerGone acts if the leader's broker is gone, and if a voter has come back that may complete a quorum.
//
// The broker may have led thousands of groups. Those that were being written to have clients waiting, so the quiet ones
// that share their places let them go first.
func (e *Elector) peerGone(peer raft.ServerAddress, gone bool) {
	leader, _ := e.known(e.raft.State())
	if gone && leader == peer || !gone && leader != e.group.LocalAddr() && e.lost(leader, e.raft.CurrentTerm()) {
		wait := time.Duration(0)
		if gone && e.places != nil && e.group.Quiet() {
			wait = Stagger
		}
		e.begin(e.look(), wait, Stagger)
	}
}

// begin starts over with the tries of a new situation. The first try comes after wait and this replica's turn. Without
// s the turn is found out later. A try that is due sooner remains.
func (e *Elector) begin(s *situation, wait, stagger time.Duration) {
	if s != nil {
		if !s.vacant || s.rank < 0 {
			return
		}
		if s.quorum == 1 {
			wait = 0 // there is nobody to wait for
		}
		wait += time.Duration(s.rank) * stagger
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.tries, e.unplaced, e.idle = 0, s == nil, false
	e.schedule(wait + rand.N(Stagger/8))
}

// schedule sets the timer if nothing is due sooner. mu is held.
func (e *Elector) schedule(wait time.Duration) {
	due := e.now().Add(wait)
	if e.closed || e.trying || e.pending && e.due.Before(due) {
		return
	}
	e.pending, e.due = true, due
	// A new timer is cheaper than Reset, after which the runtime looks through all timers of the processor. There are
	// several for each group.
	e.timer.Stop()
	e.timer = time.AfterFunc(wait, e.fire)
}

// fire runs when the timer fires.
func (e *Elector) fire() {
	if !e.start() {
		return
	}
	defer e.wg.Done()
	again, stands := e.try()
	e.mu.Lock()
	if e.asked && !stands {
		again = Stagger // there may be a quorum now
	}
	e.trying, e.asked = false, false
	offered := e.place == placeOffered // meanwhile
	if again > 0 || offered {
		e.schedule(again)
	}
	e.mu.Unlock()
	if !stands && !offered {
		e.leave()
	}
}

func (e *Elector) start() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed || e.trying {
		return false
	}
	e.pending, e.trying = false, true
	if e.place == placeOffered {
		e.place = placeTaken
	}
	e.wg.Add(1)
	return true
}

// try makes one attempt, if one is called for. again is the pause until the next look; 0 means that only an event calls
// for one. stands tells that raft stands for election now, for which the Elector keeps its place.
func (e *Elector) try() (again time.Duration, stands bool) {
	s := e.lookWithLog()
	if !s.vacant || s.rank < 0 {
		e.mu.Lock()
		e.idle = s.vacant
		e.mu.Unlock()
		return 0, false
	}
	if wait := e.waitForFirst(s); wait > 0 {
		return wait, false
	}
	wait, attempt := e.turn(s)
	if attempt == 0 {
		return wait, false
	}
	stuck := uint64(0)
	if s.state != raft.Follower {
		if !e.stands(s) {
			return pauseAfter(attempt), false // raft is about it by itself
		}
		stuck = s.term + 1
	}
	if e.later > s.term {
		stuck = max(stuck, e.later) // in an earlier one nobody votes who has stood in it
	}
	votes := e.preVotes(s, max(s.term, e.later)+1, s.others, s.quorum)
	e.later = max(e.later, votes.later)
	if votes.won && e.still(s) && e.group.Campaign(stuck) {
		e.log.Debug("standing for election", "term", s.term+1, "leader-lost", s.leader, "try", attempt)
		e.mu.Lock()
		e.campaign = e.now()
		e.claim = e.campaign.Add(e.patience())
		e.standing, e.stood = max(s.term, stuck)+1, e.campaign
		e.mu.Unlock()
		return max(e.patience(), pauseAfter(attempt)), true
	}
	e.mu.Lock()
	e.claim = time.Time{}
	e.mu.Unlock()
	if votes.closed && e.retriesEagerly() {
		return eagerPause, false
	}
	pause := pauseAfter(attempt)
	if votes.closed {
		pause = min(closedPause*pause, slowly)
	}
	return pause + rand.N(Stagger/4), false
}

// waitForFirst returns how long a replica that was just opened leaves the field to the first voter in the
// configuration. 0 means that it does not. It asks that voter for its pre-vote, at once and again when the time is
// over. A first voter whose log is as long refuses, and stands itself as soon as it has a place: the question shows
// that there may be a quorum now. One whose log is shorter grants the pre-vote.
//
// While many groups elect leaders, the first voters have enough to do without being asked by each replica that opens.
// Then a replica asks at once only if the first voter has asked it, and has a shorter log.
func (e *Elector) waitForFirst(s *situation) time.Duration {
	first := s.voters[0]
	gone := e.group.Gone(first.Address)
	e.mu.Lock()
	left := e.firstHas(gone)
	ask := !gone && (left > 0 || !e.opened.IsZero() && e.waits < firstWaits)
	if left > 0 && e.insisted.IsZero() && e.places.crowded() {
		ask = false
	}
	e.mu.Unlock()
	if first.ID == e.id || e.standingOf(first.Address) != transport.InService {
		return 0
	}
	if ask {
		answer := e.preVotes(s, max(s.term, e.later)+1, []raft.Server{first}, 2)
		if answer.won {
			return 0
		}
		if answer.refused || answer.closed && e.places.crowded() {
			left = e.waitAgain(left)
		}
	}
	if left <= 0 {
		return 0
	}
	return left + time.Duration(s.rank)*Stagger
}

// firstHas returns how much time the first voter has left to stand for election. mu is held.
func (e *Elector) firstHas(gone bool) time.Duration {
	if e.opened.IsZero() {
		return 0
	}
	span := firstOpens
	if gone {
		span = firstStarts
	}
	return span - e.now().Sub(e.opened)
}

// waitAgain gives a first voter that is there more time, up to firstWaits times.
func (e *Elector) waitAgain(left time.Duration) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.waits == firstWaits || e.opened.IsZero() {
		return left
	}
	e.waits++
	e.opened = e.now()
	return firstOpens
}

// stands tells whether raft has stood for election for as long as an election takes. Then it was not elected, and would
// wait for its timeout before it stands again.
func (e *Elector) stands(s *situation) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s.state != raft.Candidate || e.standing != s.term {
		e.standing, e.stood = s.term, e.now()
		return false
	}
	return e.now().Sub(e.stood) >= CampaignPause
}

// turn counts a try and claims the field for it. attempt is 0 if it is not this replica's turn. Then wait is the pause
// until it asks again; 0 means that it is called when there is a place.
func (e *Elector) turn(s *situation) (wait time.Duration, attempt int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.unplaced {
		e.unplaced = false
		if s.rank > 0 {
			return time.Duration(s.rank) * Stagger, 0
		}
	}
	now := e.now()
	until := e.held.until(s.leader, s.term, s.last)
	if next := e.campaign.Add(CampaignPause); !e.campaign.IsZero() && next.After(until) {
		until = next
	}
	if wait = until.Sub(now); wait > 0 {
		return wait, 0
	}
	if !e.enter() {
		return 0, 0
	}
	e.tries++
	e.claim = now.Add(e.patience())
	return 0, e.tries
}

// pauseAfter returns the pause after a try. Tries never end, since only raft's very long timeouts would be left.
func pauseAfter(attempt int) time.Duration {
	if attempt > len(pauses) {
		return slowly
	}
	return pauses[attempt-1]
}

// still tells whether nothing has changed since s. Another candidate may have been quicker.
func (e *Elector) still(s *situation) bool {
	state := e.raft.State()
	leader, _ := e.known(state)
	e.mu.Lock()
	held := e.held.until(s.leader, s.term, s.last).After(e.now())
	e.mu.Unlock()
	return !held && leader == s.leader && e.raft.CurrentTerm() == s.term && state == s.state && e.lost(leader, s.term)
}

// preVotes are the answers to a round of pre-votes.
type preVotes struct {
	won bool // a quorum would vote for this replica
	// later is the latest term that a voter has answered with, if that is after the term asked for; else 0. A voter in
	// a later term does not vote. It may have got there as a candidate with a shorter log, which stood several times
	// and was never elected. Raft does not learn of such a term by a pre-vote.
	later   uint64
	closed  bool // a voter has yet to open its replica
	refused bool // a voter would not, although it is in no later term
}

// preVotes asks some voters whether they would vote for this replica in a term. With its own vote, quorum are needed.
// A voter whose disk hangs may neither answer nor store its vote, so it is asked only if too few others can answer.
func (e *Elector) preVotes(s *situation, term uint64, voters []raft.Server, quorum int) (result preVotes) {
	req := &raft.RequestPreVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(e.id),
			Addr: []byte(e.group.LocalAddr())},
		Term:         term,
		LastLogIndex: s.last.index, LastLogTerm: s.last.term,
	}
	type answer struct {
		raft.RequestPreVoteResponse
		err error
	}
	votes := make(chan answer, len(voters))
	ask := func(server raft.Server) {
		var a answer
		a.err = e.group.RequestPreVote(server.ID, server.Address, req, &a.RequestPreVoteResponse)
		votes <- a
	}
	asked, able := 0, 1 // able counts this replica, and the voters that have answered or may yet
	start := func(server raft.Server) {
		asked++
		able++
		if len(voters) == 1 { // as mostly when thousands of groups elect leaders
			ask(server)
		} else {
			e.wg.Go(func() { ask(server) })
		}
	}
	var hung []raft.Server
	for _, server := range voters {
		switch {
		case e.group.Gone(server.Address):
		case e.standingOf(server.Address) == transport.Hung:
			hung = append(hung, server)
		default:
			start(server)
		}
	}
	granted := 1
	for ; granted < quorum; asked-- {
		for ; able < quorum && len(hung) > 0; hung = hung[1:] {
			start(hung[0])
		}
		if asked == 0 {
			break
		}
		switch v := <-votes; {
		case v.err != nil:
			able--
			result.closed = result.closed || errors.Is(v.err, transport.ErrUnknownGroup)
		case v.Term > term:
			result.later = max(result.later, v.Term)
		case v.Granted:
			granted++
		default:
			result.refused = true
		}
	}
	result.won = granted >= quorum
	return result
}

// answer decides about a pre-vote request before raft does.
//
// The candidate need not be a voter as far as this replica knows (Raft dissertation, section 4.1). A configuration may
// be committed that has not reached this replica, while its vote is needed to elect the leader that would send it.
// hashicorp/raft refuses such candidates, so they are answered here; see admit. A candidate with the same log has the
// same configuration, and is refused if it is no voter there.
func (e *Elector) answer(req *raft.RequestPreVoteRequest) (granted, answered bool) {
	s := e.lookWithLog()
	candidate := slices.IndexFunc(s.voters, func(v raft.Server) bool { return v.ID == raft.ServerID(req.ID) })
	theirs := position{index: req.LastLogIndex, term: req.LastLogTerm}
	known := candidate >= 0 || s.last == position{}
	if !s.vacant || !known && theirs == s.last {
		return false, false // raft will refuse, or knows better
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	now := e.now()
	if req.Term < s.term || s.last.ahead(theirs) {
		if s.rank >= 0 {
			e.insists(now, s.rank) // the candidate cannot be elected, and this one may be
		}
		return false, false
	}
	better := theirs == s.last && s.rank >= 0 && candidate >= 0 && s.rank < s.rankOf(candidate)
	stands := !e.campaign.IsZero() && now.Sub(e.campaign) < e.patience() && !theirs.ahead(s.last)
	if stands || better && e.insists(now, s.rank) ||
		e.held.until(s.leader, s.term, s.last).After(now) && e.held.candidate != raft.ServerID(req.ID) {
		return false, true
	}
	if e.standingOf(raft.ServerAddress(req.Addr)) != transport.Hung { // or else it may never ask for votes
		e.held = held{candidate: raft.ServerID(req.ID), term: req.Term, last: theirs, since: now, span: e.patience()}
	}
	if known && s.leader == "" && !s.stale {
		return false, false // raft grants it
	}
	return true, true
}

// insists tells whether this replica refuses a candidate whose log is no longer than its own, and that comes after it
// in the configuration. It does so while it asks for pre-votes itself. Otherwise it may stand in the candidate's place,
// as soon as it is its turn: the voters of a group open their replicas one after the other, so this one may have asked
// too early, and the candidate's request shows that there may be a quorum by now. mu is held.
func (e *Elector) insists(now time.Time, rank int) bool {
	if e.places.isClosed() {
		return false
	}
	if e.claim.After(now) {
		e.asked = true
		return true
	}
	if e.insisted.IsZero() {
		e.insisted = now
	}
	late := now.Sub(e.insisted) >= precedence && e.firstHas(false) <= 0 && e.place != placeWaiting
	if late || now.Sub(e.campaign) < CampaignPause {
		return false
	}
	e.schedule(time.Duration(rank) * Stagger)
	return true
}

// admit sees a vote request before raft does. If the candidate is no voter as far as this replica knows, admit removes
// the candidate's ID from the request. Raft then decides by term and log alone. A candidate asks for votes only when it
// has a quorum of pre-votes.
func (e *Elector) admit(req *raft.RequestVoteRequest) {
	servers := e.raft.GetConfiguration().Configuration().Servers
	votes := func(s raft.Server) bool { return s.Suffrage == raft.Voter && s.ID == raft.ServerID(req.ID) }
	if len(req.ID) == 0 || len(servers) == 0 || slices.ContainsFunc(servers, votes) {
		return
	}
	e.leaveField(raft.ServerID(req.ID), req.Term, position{req.LastLogIndex, req.LastLogTerm})
	req.ID = nil
}
