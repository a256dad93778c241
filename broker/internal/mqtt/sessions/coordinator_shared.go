package sessions

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// dispatcher reads the log for one shared subscription, and gives its members the messages in turn.
type dispatcher struct {
	id         uint64
	key        state.Key
	subscriber *fanout.Subscriber
	named      bool // the subscriber reads a named topic
	last       state.Conn
	// tried has the connections that were seen to hold a message after it had returned. If it returns again while they
	// last, they have declined it.
	tried map[state.Ref]map[state.Conn]bool

	// These are copied from the state for each round.
	positions state.Positions
	returned  []state.Ref
	unwanted  []state.Ref
	credit    map[state.Conn]int
	room      int
}

func (c *coordinator) dispatch(ctx context.Context) {
	for c.dispatchUntilError(ctx) != nil {
		if !wake.Pause(ctx, retryPause) {
			return
		}
	}
}

// dispatchUntilError begins at the replicated positions, because a failed proposal leaves the subscribers ahead.
func (c *coordinator) dispatchUntilError(ctx context.Context) error {
	groups, arrived := map[uint64]*dispatcher{}, make(chan struct{}, 1)
	defer func() {
		for _, d := range groups {
			d.subscriber.Close()
		}
	}()
	save := time.NewTicker(saveInterval)
	defer save.Stop()
	for {
		applied := c.applied.Wait()
		c.refresh(groups, func() { wake.Up(arrived) })
		var changes []state.Change
		for _, d := range groups {
			changes = append(changes, d.assign()...)
		}
		if len(changes) == 0 {
			select {
			case <-applied:
			case <-arrived:
			case <-save.C:
				changes = skips(groups)
			case <-ctx.Done():
				return nil
			}
		}
		if err := c.propose(ctx, changes...); err != nil {
			return err
		}
	}
}

func skips(groups map[uint64]*dispatcher) (changes []state.Change) {
	for id, d := range groups {
		if moved := advanced(d.subscriber.Positions(), d.positions, saveRecords); len(moved) > 0 {
			changes = append(changes, &state.Skip{Group: id, To: moved})
		}
	}
	return changes
}

// refresh makes the dispatchers agree with the state.
func (c *coordinator) refresh(groups map[uint64]*dispatcher, arrived func()) {
	gone := maps.Clone(groups)
	c.read(func(s *state.State) {
		for id, g := range s.Groups {
			if g.Mirror != "" {
				continue
			}
			delete(gone, id)
			if groups[id] == nil {
				groups[id] = &dispatcher{id: id, key: g.Key, tried: map[state.Ref]map[state.Conn]bool{}}
			}
			groups[id].observe(s, g)
		}
	})
	for id, d := range groups {
		if gone[id] != nil {
			d.subscriber.Close()
			delete(groups, id)
		} else if d.subscriber == nil || d.named != d.positions.Named() {
			d.subscribe(c.space(d.key.Tenant).hub, arrived)
		}
	}
}

// subscribe replaces the subscriber.
func (d *dispatcher) subscribe(hub *fanout.Hub, arrived func()) {
	if d.subscriber != nil {
		d.subscriber.Close()
	}
	_, name := filter.SplitShared(d.key.Name)
	sub := state.Subscription{Subscription: mqtt.Subscription{Filter: name}, Since: state.Positions{}}
	d.named = d.positions.Named()
	if d.named {
		sub.Since.MarkNamed()
	}
	d.subscriber = hub.NewSubscriber(
		fanout.Start{Wake: arrived, Positions: d.positions, Subscriptions: []state.Subscription{sub}})
}

func (d *dispatcher) observe(s *state.State, g *state.Group) {
	for ref, tried := range d.tried {
		if holder, pending := g.Pending[ref]; !pending {
			delete(d.tried, ref)
		} else if holder != (state.Conn{}) && !tried[holder] {
			maps.DeleteFunc(tried, func(c state.Conn, _ bool) bool { return s.SessionOf(c) == nil })
			tried[holder] = true
		}
	}
	d.positions, d.returned, d.unwanted = maps.Clone(g.Positions), nil, nil
	d.credit, d.room = s.Credit(g)
	if len(d.credit) == 0 {
		return
	}
	for _, ref := range g.Returned() {
		if d.tried[ref] == nil {
			d.tried[ref] = map[state.Conn]bool{}
		}
		if g.Unwanted(d.tried[ref]) {
			d.unwanted = append(d.unwanted, ref)
		} else {
			d.returned = append(d.returned, ref)
		}
	}
}

// next returns the index of the member whose turn it is to get a message, or -1.
func (d *dispatcher) next(members []state.Conn, ref state.Ref) int {
	first, found := slices.BinarySearchFunc(members, d.last, state.Conn.Compare)
	if found {
		first++
	}
	for n := range members {
		if i := (first + n) % len(members); !d.tried[ref][members[i]] {
			return i
		}
	}
	return -1
}

func (d *dispatcher) assign() (changes []state.Change) {
	members := slices.SortedFunc(maps.Keys(d.credit), state.Conn.Compare)
	give := func(ref state.Ref) bool {
		i := d.next(members, ref)
		if i < 0 {
			return false
		}
		d.last = members[i]
		changes = append(changes, &state.Assign{Share: state.Share{Group: d.id, Ref: ref}, To: d.last})
		d.credit[d.last]--
		if d.credit[d.last] == 0 {
			members = slices.Delete(members, i, i+1)
		}
		return true
	}
	for _, ref := range d.unwanted {
		changes = append(changes, &state.Discard{Share: state.Share{Group: d.id, Ref: ref}})
	}
	for _, ref := range d.returned {
		give(ref)
	}
	d.subscriber.Take(func(it *fanout.Item) bool {
		d.room--
		return d.room >= 0 && give(it.Ref)
	})
	return changes
}
