package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Claims. Twice a second a broker tells each other broker which groups it leads. One frame lists the groups that the
// other broker has replicas of.
//
// Claims take the place of raft's heartbeats. Those cost an idle group several messages a second for each follower, and
// each message wakes goroutines on both sides. A claim costs 32 bytes of a frame and some table look-ups, on one
// goroutine for all groups of the broker. Raft's own heartbeats go on as a fallback, ten to twenty times rarer, and a
// leader sends one when it has to be sure that it still leads (Group.Confirm). Claims give what heartbeats gave:
//
//   - A leader knows when each follower's broker last agreed with it. It gives up if no quorum has agreed lately
//     (package election).
//   - A follower knows that its leader still leads. A broker that ceases to lead a group says so in the next frame,
//     which leaves at once. If that frame is lost, followers stop believing in the leader after a few rounds without
//     its claim.
//   - A follower that does not know its leader yet is told. A follower that is in a later term tells the leader.
//   - A follower learns what is committed, without an append.
//
// A round lists all claims of one moment, so a claim that is missing means that the leadership has ended. But a
// follower may learn of a new leader from an append on another connection, while an older round is still on its way. So
// a missing claim counts only after several rounds, and after the time that these take.

const (
	claimsPerFrame = 16 << 10 // 32 bytes each
	claimBytes     = 32
	endedPerFrame  = 16 << 10
	claimsMissed   = 3 // so many rounds without a claim end a leadership in a follower's eyes
	claimsUnheard  = 8 // so many rounds without an answer, and none is sent until one comes
	// before the end of a leadership is told: raft's state changes before its term, which has to be stored
	claimEndDelay = 300 * time.Millisecond
	claimPause    = 10 * time.Millisecond // between a notice and the round that it starts: others join
	claimPerPeer  = 3 * time.Millisecond  // times the peers is the least time between two rounds that notices start
	claimShare    = 50                    // so many times as long as a round is the pause before the next, at the least
)

// refusal says why a follower's broker does not agree with a claim. The numbers are the protocol's.
type refusal uint8

const (
	refusedUnknown refusal = 1 // there is no such replica
	refusedUnaware refusal = 2 // it does not know this leader yet
	refusedStale   refusal = 3 // it is in a later term
)

// Claim is what a replica wants its followers told.
type Claim struct {
	Term    uint64 // in which it leads; 0: it does not lead
	Commit  uint64 // its commit index
	Servers []raft.Server
}

// Claimant is a replica as claims see it. Its methods are called on the transport's goroutines, several at a time, and
// must not block.
type Claimant interface {
	// Round is called in each round.
	Round() Claim
	// Following returns the replica's term, whom it takes for its leader, and its commit index.
	Following() (term uint64, leader raft.ServerAddress, id raft.ServerID, commit uint64)
	// LeaderEnded tells a follower that its leader says that it no longer leads.
	LeaderEnded()
	// Overtaken tells a leader that a follower is in a later term.
	Overtaken(term uint64)
	// Stuck returns, of a candidate, the term in which it may be made a follower in order to stand anew (see
	// Group.Campaign); else 0.
	Stuck() uint64
}

// claimRounds makes a broker's rounds of claims and counts those of its peers.
type claimRounds struct {
	t     *Transport
	wake  chan struct{}
	awake atomic.Int64 // a clock that goes on with rounds, and by little with late ones

	// These are only loop's.
	lists  map[raft.ServerAddress]*claimList
	groups []*Group
	no     uint64
	at     time.Duration
	end    time.Duration // when the end of a leadership is due to be told; 0: none is

	mu    sync.Mutex // innermost
	ended []endedFor // leaderships of groups that were closed
	heard map[raft.ServerAddress]uint64
}

func newClaimRounds(t *Transport) *claimRounds {
	return &claimRounds{t: t, wake: make(chan struct{}, 1), lists: map[raft.ServerAddress]*claimList{},
		heard: map[raft.ServerAddress]uint64{}}
}

// groupClaims is what a group knows of claims, its own and its leader's.
type groupClaims struct {
	mu    sync.Mutex
	term  uint64 // as leader: claimed in the last round, or 0
	peers []claimed
	last  ending // the leadership before, if its end is still to be told

	// As follower: the leader that is believed in, and when it last claimed.
	leader     raft.ServerAddress
	leaderTerm uint64
	round      uint64        // of the leader's broker
	at         time.Duration // of the transport's clock
	ended      uint64        // the term in which the leader said that it ended

	uncommitted uncommitted
}

// ending is a leadership that has ended.
type ending struct {
	term  uint64 // 0: none
	peers []claimed
	since time.Duration
}

// claimed is a follower as its leader sees it.
type claimed struct {
	id      raft.ServerID
	addr    raft.ServerAddress
	peer    *peer
	list    *claimList // of its broker; only the claim goroutine's
	hash    uint64
	first   uint64        // the first round that went to it in this term
	refused uint64        // the last round that it did not agree with
	contact time.Duration // when the last round was sent that it agreed with, as claimRounds.awake goes; 0: none
	since   time.Duration // when the first was
	told    uint64        // the commit index that it was told last

	expedited time.Duration // until when; see Group.Expedite
}

// claimList is what goes to one peer in a round.
type claimList struct {
	claims encoder
	count  int
	ended  []endedClaim
}

type endedClaim struct {
	group GroupID
	term  uint64
}

// claimsOut is what is known of the rounds sent to one peer. It is the claim goroutine's and its connections' readers'.
type claimsOut struct {
	mu      sync.Mutex
	conn    *conn
	sent    []sentRound // without an answer, oldest first
	acked   uint64      // the newest round answered
	ackedAt time.Duration
	roundTrips
}

type sentRound struct {
	round     uint64
	at, awake time.Duration
	left      time.Duration // when its frame was queued
}

// SetClaimant starts claims for the group. Until then, none are made, and those of others are refused.
func (g *Group) SetClaimant(c Claimant) { g.claimant.Store(&c) }

// TellClaims has a round made at once: leadership has changed.
func (g *Group) TellClaims() { g.t.claims.wakeUp() }

func (r *claimRounds) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Disowned tells whether the leader of a term does not lead any more: it has said so, or has not claimed the group for
// some rounds. leader and term are what this replica believes. Disowned is about leaders whose brokers are heard; for
// the others there is Gone. It is also true of a leader that is sick or commits nothing (standing.go).
func (g *Group) Disowned(leader raft.ServerAddress, term uint64) bool {
	return g.whyDisowned(leader, term) != ""
}

// whyDisowned returns the evidence for Disowned, or "" if there is none.
func (g *Group) whyDisowned(leader raft.ServerAddress, term uint64) Reason {
	now, round := g.t.now(), g.t.claims.heardFrom(leader)
	s := &g.claims
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leader != leader || s.leaderTerm != term {
		s.leader, s.leaderTerm, s.round, s.at, s.ended = leader, term, round, now, 0
	}
	unclaimed := round >= s.round+claimsMissed && now-s.at >= claimsMissed*g.t.cfg.ClaimEvery
	switch {
	case g.t.deposes(leader):
		return ReasonSetAside
	case s.ended == term, unclaimed:
		return ReasonSteppedDown
	case g.t.deposesStalled.Load() && s.uncommitted.stalled(term, now, g.t.uncommittedLimit(), g.t.cfg.ClaimEvery):
		return ReasonUncommitted
	}
	return ""
}

// Silence returns for how long a server has not agreed that this replica leads. ok is false if no claim of the term
// went to the server yet.
//
// The time in which this process itself stood still, or was not given a processor, does not count: a round that comes
// late counts as if it had come half a ClaimEvery late at most.
func (g *Group) Silence(id raft.ServerID, term uint64) (silence time.Duration, ok bool) {
	s := &g.claims
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term != term {
		return 0, false
	}
	for i := range s.peers {
		if p := &s.peers[i]; p.id == id {
			p.look()
			return time.Duration(g.t.claims.awake.Load()) - max(p.contact, p.since), true
		}
	}
	return 0, false
}

// look takes in what the peer's broker has answered.
func (p *claimed) look() {
	out := &p.peer.claims
	out.mu.Lock()
	defer out.mu.Unlock()
	if acked := out.acked; acked >= p.first && acked > p.refused {
		p.contact = max(p.contact, out.ackedAt)
	}
}

// loop makes a round ClaimEvery after the last one, when somebody has news, and when the end of a leadership is due to
// be told.
func (r *claimRounds) loop() {
	tick := time.NewTicker(r.t.cfg.ClaimEvery)
	defer tick.Stop()
	pause := time.NewTimer(claimPause)
	defer pause.Stop()
	end := time.NewTimer(r.t.cfg.ClaimEvery)
	defer end.Stop()
	var rested time.Duration // when a notice may start the next round
	for took := time.Duration(0); ; {
		select {
		case <-tick.C:
		case <-end.C:
		case <-r.wake:
			pause.Reset(max(claimPause, claimShare*took, rested-r.t.now()))
			select {
			case <-pause.C:
				rested = r.t.now() + min(time.Duration(len(r.lists))*claimPerPeer, r.t.cfg.ClaimEvery/2)
			case <-r.t.ctx.Done():
				return
			}
		case <-r.t.ctx.Done():
			return
		}
		now := r.t.now()
		r.round(now)
		tick.Reset(r.t.cfg.ClaimEvery) // a round that somebody had news for takes the place of the next one
		took = min(r.t.now()-now, r.t.cfg.ClaimEvery/claimShare)
		if r.end > 0 {
			end.Reset(max(r.end-now, claimShare*took))
		}
	}
}

// round asks all groups and tells the peers.
func (r *claimRounds) round(now time.Duration) {
	passed := now - r.at
	late := passed > max(4*r.t.cfg.ClaimEvery, r.t.cfg.SilentAfter)
	r.at = now
	r.awake.Add(int64(min(passed, r.t.cfg.ClaimEvery*3/2)))
	r.no++
	r.end = 0
	r.t.flushTimes.age(now)
	for _, g := range r.allGroups() {
		g.claimIn(now, time.Duration(r.awake.Load()))
	}
	for _, e := range r.takeEnded() {
		r.listFor(e.to).end(e.endedClaim)
	}
	r.listInbound()
	for addr, l := range r.lists {
		r.send(addr, l, now, late)
	}
}

func (r *claimRounds) allGroups() []*Group {
	r.t.mu.RLock()
	defer r.t.mu.RUnlock()
	all := r.groups[:0]
	for _, g := range r.t.groups {
		all = append(all, g)
	}
	clear(all[len(all):cap(all)])
	r.groups = all
	return all
}

// listInbound adds all brokers that are connected with this one, also those that follow it in nothing. Such a broker
// may believe in a leadership of an earlier life of this broker, whose disk was lost. Only rounds without a claim end
// that belief.
func (r *claimRounds) listInbound() {
	r.t.mu.RLock()
	defer r.t.mu.RUnlock()
	for key := range r.t.inbound {
		if key.purpose == purposeControl {
			r.listFor(key.peer)
		}
	}
}

// listFor returns the list for a peer. A peer that was sent one round is sent all later ones, even if nothing is in
// them, so that it learns of the end of every leadership.
func (r *claimRounds) listFor(addr raft.ServerAddress) *claimList {
	l := r.lists[addr]
	if l == nil {
		l = &claimList{}
		r.lists[addr] = l
	}
	return l
}

func (l *claimList) end(e endedClaim) {
	if len(l.ended) < endedPerFrame { // else absence tells
		l.ended = append(l.ended, e)
	}
}

// claimIn adds the group's claims to the lists of its followers' brokers.
func (g *Group) claimIn(now, awake time.Duration) {
	fn := g.claimant.Load()
	if fn == nil {
		return
	}
	c := (*fn).Round() // before the lock: it calls back
	s := &g.claims
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term != c.Term {
		if s.term != 0 {
			s.last = ending{s.term, s.peers, now}
		}
		s.term, s.peers = c.Term, nil
	}
	if s.last.term != 0 && now-s.last.since >= claimEndDelay {
		g.tellEnd(*fn)
	}
	if s.last.term != 0 {
		if due := s.last.since + claimEndDelay; g.t.claims.end == 0 || due < g.t.claims.end {
			g.t.claims.end = due
		}
	}
	if c.Term == 0 {
		return
	}
	for _, server := range c.Servers {
		if server.Address == g.t.cfg.Local {
			continue
		}
		p := s.peer(server)
		if p == nil {
			p = s.add(claimed{id: server.ID, addr: server.Address, peer: g.t.peer(server.Address),
				list: g.t.claims.listFor(server.Address),
				hash: serverHash(server.ID), first: g.t.claims.no, since: awake})
		}
		p.look()
		match, _ := g.Follower(server.ID, c.Term)
		p.told = min(c.Commit, match.Match)
		p.put(&p.list.claims, g.id, c.Term)
		p.list.count++
	}
}

func (p *claimed) put(e *encoder, id GroupID, term uint64) {
	e.u64(uint64(id))
	e.u64(p.hash)
	e.u64(term)
	e.u64(p.told)
}

// TellCommit tells followers of the commit index now, as far as they have the entries, instead of with the next round.
// It is for a group whose followers' users wait for what was committed.
func (g *Group) TellCommit() { g.tellCommit(func(*claimed) bool { return true }) }

func (g *Group) tellCommit(to func(*claimed) bool) {
	fn := g.claimant.Load()
	if fn == nil {
		return
	}
	term, leader, _, commit := (*fn).Following()
	s := &g.claims
	s.mu.Lock()
	defer s.mu.Unlock()
	if leader != g.t.cfg.Local || s.term != term {
		return
	}
	for i := range s.peers {
		p := &s.peers[i]
		if p.told >= commit || !to(p) {
			continue
		}
		f, _ := g.Follower(p.id, term)
		if upTo := min(commit, f.Match); upTo > p.told {
			if c, _, _ := p.peer.line(purposeControl); c != nil {
				p.told = upTo
				c.post(g.oneClaim(p, term))
			}
		}
	}
}

// oneClaim is a frame that is no round: more of one is to come, as far as its receiver knows.
func (g *Group) oneClaim(p *claimed, term uint64) *frame {
	e, pooled := newEncoder(64)
	e.u64(0)
	e.u8(1)
	e.u32(1)
	p.put(e, g.id, term)
	e.u32(0)
	return seal(header{kind: kindClaims}, e, pooled)
}

// tellEnd tells followers that a leadership has ended, unless the replica has moved to a later term by now: then
// somebody stands for election, as after a transfer, and those who have not heard of it yet should not stand as well.
// claims.mu is held.
func (g *Group) tellEnd(c Claimant) {
	if term, _, _, _ := c.Following(); term == g.claims.last.term {
		for _, p := range g.claims.last.peers {
			p.list.end(endedClaim{g.id, term})
		}
	}
	g.claims.last = ending{}
}

func (s *groupClaims) peer(server raft.Server) *claimed {
	for i := range s.peers {
		if p := &s.peers[i]; p.id == server.ID && p.addr == server.Address {
			return p
		}
	}
	return nil
}

func (s *groupClaims) add(p claimed) *claimed {
	s.peers = append(s.peers, p)
	return &s.peers[len(s.peers)-1]
}

// lastClaims has the followers of a group that closes told in the next round.
func (g *Group) lastClaims() {
	s := &g.claims
	s.mu.Lock()
	term, peers := s.term, s.peers
	if term == 0 {
		term, peers = s.last.term, s.last.peers
	}
	s.term, s.peers, s.last = 0, nil, ending{}
	s.mu.Unlock()
	if term == 0 {
		return
	}
	g.t.claims.mu.Lock()
	for _, p := range peers {
		if len(g.t.claims.ended) < endedPerFrame {
			g.t.claims.ended = append(g.t.claims.ended, endedFor{p.addr, endedClaim{g.id, term}})
		}
	}
	g.t.claims.mu.Unlock()
	g.t.claims.wakeUp()
}

type endedFor struct {
	to raft.ServerAddress
	endedClaim
}

func (r *claimRounds) takeEnded() []endedFor {
	r.mu.Lock()
	defer r.mu.Unlock()
	ended := r.ended
	r.ended = nil
	return ended
}

// send sends a list and empties it. A peer that cannot be reached now is dialled for the next round.
func (r *claimRounds) send(addr raft.ServerAddress, l *claimList, now time.Duration, late bool) {
	p := r.t.peer(addr)
	c, _, _ := p.line(purposeControl)
	if c == nil {
		l.reset(true)
		return
	}
	stuck, ok := p.claims.sending(c, sentRound{r.no, now, time.Duration(r.awake.Load()), r.t.now()},
		r.t.cfg.ControlTimeout)
	if stuck && !late {
		r.t.stalled(addr, now) // as when a request waits in vain
	}
	if !ok {
		l.reset(true)
		return
	}
	for claims := l.claims.b; ; {
		n := min(len(claims)/claimBytes, claimsPerFrame)
		e, pooled := newEncoder(32 + n*claimBytes)
		more := uint8(0)
		if len(claims) > n*claimBytes {
			more = 1
		}
		e.u64(r.no)
		e.u8(more)
		e.u32(uint32(n))
		e.b = append(e.b, claims[:n*claimBytes]...)
		claims = claims[n*claimBytes:]
		if more == 1 {
			e.u32(0)
		} else {
			e.u32(uint32(len(l.ended)))
			for _, x := range l.ended {
				e.u64(uint64(x.group))
				e.u64(x.term)
			}
		}
		c.post(seal(header{kind: kindClaims}, e, pooled))
		if more == 0 {
			break
		}
	}
	r.t.stats.Claims.Add(uint64(l.count))
	l.reset(false)
}

// reset empties a list; what has ended is kept if it could not be sent.
func (l *claimList) reset(keepEnded bool) {
	l.claims.b, l.count = l.claims.b[:0], 0
	if !keepEnded {
		l.ended = nil
	}
}

// sending notes a round that is about to be sent. It is not ok if too many are unanswered; stuck if one has been for as
// long as patience and the connection is silent.
func (o *claimsOut) sending(c *conn, round sentRound, patience time.Duration) (stuck, ok bool) {
	now := round.at
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.conn != c {
		o.conn, o.sent = c, nil
		o.forgetRoundTrips()
	}
	if len(o.sent) > 0 {
		stuck = now-o.sent[0].at >= patience && now-time.Duration(c.lastRead.Load()) >= patience
	}
	if len(o.sent) >= claimsUnheard {
		return stuck, false
	}
	o.sent = append(o.sent, round)
	return stuck, true
}

// answered notes the answer to a round, and returns false for one that was not sent, or was given up, on this
// connection.
func (o *claimsOut) answered(c *conn, round uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i, s := range o.sent {
		if s.round == round && o.conn == c {
			o.acked, o.ackedAt = round, s.awake
			o.noteRoundTrip(c.t.now() - s.left)
			o.sent = append(o.sent[:0], o.sent[i+1:]...)
			return true
		}
	}
	return false
}
