// Package overload keeps a broker within its memory limit when memory that no pool counts would exceed it. It measures
// the memory in use, and takes the uncounted part away from what the pools may borrow. If that is not enough, it pauses
// and then disconnects the clients that hold the most. It never touches idle clients, or the connections between
// brokers.
package overload

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// Level says what a broker does about its memory. The numbers are the values of a metric.
type Level int

// The levels.
const (
	Normal Level = iota
	// Pausing stops reading from the largest holders. If it lasts because of stalled ones, they are disconnected.
	Pausing
	// Disconnecting disconnects the largest holders.
	Disconnecting
)

const (
	step = 100 * time.Millisecond
	// round is the time that an action gets to take effect.
	round = time.Second
	// pause leaves a part of each round for reading. If replicas fill the memory, producers thus slow down but go on.
	pause = round * 9 / 10
	// patientRounds is the number of rounds at the level Pausing in which no client is disconnected.
	patientRounds = 2
	// idleCollection is the interval of forced collections while a shortage lasts and no client is disconnected.
	idleCollection = 10 * time.Second
	// lastingAfter is how long uncounted memory must stay until it limits state.
	lastingAfter = 5 * time.Second
	// If disconnections free less than futileBytes, or a shortage outlasts all large holders, the memory is not that of
	// clients. They then stay until it grows by 1/growthShare of the limit.
	futileBytes, growthShare = 1 << 20, 64
	// reportedFor is how long a shortage stays in the cluster's status, and logEvery the interval of its warnings.
	reportedFor, logEvery = time.Minute, 10 * time.Second
)

// Measurement is the memory of a broker.
type Measurement struct {
	// LiveBytes is what the last garbage collection has left, with the stacks and the runtime's own structures.
	LiveBytes int64
	// ExcessBytes is what garbage and socket buffers take beyond the room that is set aside for them.
	ExcessBytes int64
	// Collections counts the garbage collections.
	Collections uint64
}

// Config is what a Guard needs. All fields are required.
type Config struct {
	Plan    memlimit.Plan
	Measure func() Measurement
	// Collect runs a garbage collection.
	Collect func()
	Clients func() []Client
	Logger  hclog.Logger
}

// Status is what a Guard reports.
type Status struct {
	Level Level
	// Recent says that the level was above Normal within the last minute.
	Recent bool
	// UsedBytes is the latest measurement.
	UsedBytes int64
	// Disconnects counts all clients that were disconnected, and RecentDisconnects those of the latest shortage.
	Disconnects, RecentDisconnects int64
}

// Guard watches the memory of one broker. Run owns the fields that mu does not guard.
type Guard struct {
	cfg Config

	collections uint64
	collectedAt time.Time
	counted     int64    // by the pools, at the previous step
	uncounted   []sample // of the last lastingAfter, and the one before

	rounds            int // of the present shortage
	actedAt, loggedAt time.Time
	actedOn, logged   Level
	disconnected      bool  // in the last round
	exhausted         bool  // the last round found too few clients to disconnect
	usedThen          int64 // at the last round
	tolerated         int64 // see futileBytes

	mu      sync.Mutex
	status  Status
	shortAt time.Time
}

type sample struct {
	at    time.Time
	bytes int64
}

// New returns a Guard that does nothing until Run.
func New(cfg Config) *Guard { return &Guard{cfg: cfg} }

// Status may be called on nil.
func (g *Guard) Status() Status {
	if g == nil {
		return Status{}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.status
	s.Recent = time.Since(g.shortAt) < reportedFor
	return s
}

// Run returns when ctx ends. It takes no lock of a pool or a replica, so it also works while a disk hangs.
func (g *Guard) Run(ctx context.Context) {
	for wake.Pause(ctx, step) {
		g.step()
	}
}

func (g *Guard) step() {
	used, level := g.measure()
	due := level > g.actedOn || time.Since(g.actedAt) >= round
	stale := g.disconnected || time.Since(g.collectedAt) >= idleCollection
	if level > Normal && due && stale { // or more clients would be disconnected for memory that is already free
		g.cfg.Collect()
		used, level = g.measure()
	}
	g.report(used, level)
	if level == Normal {
		g.rounds, g.disconnected, g.tolerated = 0, false, 0
	} else if due {
		g.act(used, level)
	}
}

// measure also tells the total what the pools do not count.
func (g *Guard) measure() (used int64, level Level) {
	plan := &g.cfg.Plan
	m, counted := g.cfg.Measure(), plan.Total.Counted()
	if m.Collections != g.collections {
		g.collections, g.collectedAt = m.Collections, time.Now()
		g.setUncounted(m.LiveBytes - max(counted, g.counted))
	}
	g.counted = counted
	used = m.LiveBytes + m.ExcessBytes
	switch {
	case used > plan.Critical:
		return used, Disconnecting
	case used > plan.Budget:
		return used, Pausing
	}
	return used, Normal
}

func (g *Guard) setUncounted(bytes int64) {
	g.uncounted = append(g.uncounted, sample{time.Now(), bytes})
	for len(g.uncounted) > 1 && time.Since(g.uncounted[1].at) >= lastingAfter {
		g.uncounted = g.uncounted[1:]
	}
	lasting := bytes
	for _, s := range g.uncounted {
		lasting = min(lasting, s.bytes)
	}
	g.cfg.Plan.Total.SetUncounted(bytes, lasting)
}

func (g *Guard) report(used int64, level Level) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.status.Level, g.status.UsedBytes = level, used
	if level == Normal {
		return
	}
	if time.Since(g.shortAt) >= reportedFor {
		g.status.RecentDisconnects = 0
	}
	g.shortAt = time.Now()
}

// act aims as far below the budget as the critical size is above it, so that the next shortage does not follow at once.
func (g *Guard) act(used int64, level Level) {
	plan, clients := &g.cfg.Plan, g.cfg.Clients()
	excess := used - plan.Budget + (plan.Critical - plan.Budget)
	rank(clients)
	g.rounds++
	futile := g.exhausted || g.usedThen-used < futileBytes
	if g.disconnected && futile {
		g.tolerated = min(g.usedThen, used) + plan.Limit/growthShare
	}
	g.usedThen = used
	paused := choose(clients, excess*int64(g.rounds), (*Client).heavy)
	var dropped []Client
	stalled := choose(clients, excess, (*Client).stalled)
	switch {
	case level == Disconnecting && used > g.tolerated:
		dropped = choose(clients, excess, (*Client).heavy)
	case g.rounds > patientRounds && used > g.tolerated && used-weightOf(stalled) <= plan.Budget:
		dropped = stalled
	}
	g.exhausted = level == Disconnecting && weightOf(dropped) < excess
	for _, c := range paused {
		c.Pause(pause)
	}
	for _, c := range dropped {
		c.Disconnect()
	}
	g.actedAt, g.actedOn, g.disconnected = time.Now(), level, len(dropped) > 0
	g.countDisconnects(int64(len(dropped)))
	g.log(used, paused, dropped)
}

func (g *Guard) countDisconnects(n int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.status.Disconnects += n
	g.status.RecentDisconnects += n
}

func (g *Guard) log(used int64, paused, dropped []Client) {
	action, clients, text := Normal, paused, "raise the limit, or give this broker fewer replicas"
	switch {
	case len(dropped) > 0:
		action, clients, text = Disconnecting, dropped, "disconnecting the clients that hold the most"
	case len(paused) > 0:
		action, text = Pausing, "pausing the clients that hold the most"
	}
	if action <= g.logged && time.Since(g.loggedAt) < logEvery {
		return
	}
	g.logged, g.loggedAt = action, time.Now()
	details := []any{"used_bytes", used, "budget_bytes", g.cfg.Plan.Budget}
	if len(clients) > 0 {
		details = append(details, "clients", len(clients), "largest", clients[0].Addr, "protocol", clients[0].Protocol,
			"user", tenancy.LoginName(clients[0].User))
	}
	g.cfg.Logger.Warn("memory is near its limit: "+text, details...)
}
