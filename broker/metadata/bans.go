package metadata

import (
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// The bans of a recovery are in broker.json as well as in the State. So they hold before the metadata has a leader
// again, and from the first moment after a restart.

var (
	// ErrDeclaredLost means that a recovery has banned this data directory. The broker can only join with an empty one.
	ErrDeclaredLost = errors.New("this broker was declared lost in a recovery")
	// ErrOtherRecovery means that two recoveries were started at once. Run the command again.
	ErrOtherRecovery = errors.New("another recovery has started meanwhile")
)

// Promise is what a survivor has agreed to in the first step of a recovery.
type Promise struct {
	ID string `json:"id"`
	// Survivor is the only member of the metadata group that may be forced.
	Survivor Member `json:"survivor"`
}

// Promise returns the latest promise, or the zero value.
func (i *Identity) Promise() Promise { return i.record().Promise }

// Bans reports whether a peer is refused. A peer that names no incarnation runs a release from before recoveries, and
// so cannot be the replacement of a lost broker.
func (i *Identity) Bans(m Member) bool {
	return slices.ContainsFunc(i.record().Lost, func(lost Member) bool {
		return lost == m || lost.Broker == m.Broker && m.Incarnation == ""
	})
}

// MarkLost records that the cluster has banned this data directory.
func (i *Identity) MarkLost() error {
	return i.update(func(r *identityRecord) error {
		r.DeclaredLost = true
		return nil
	})
}

// CheckNotLost returns ErrDeclaredLost after MarkLost.
func (i *Identity) CheckNotLost() error {
	if r := i.record(); r.DeclaredLost {
		return DeclaredLost(r.BrokerID)
	}
	return nil
}

// DeclaredLost returns ErrDeclaredLost with the remedy.
func DeclaredLost(id api.BrokerID) error {
	return fmt.Errorf("%w: its files are kept for 'flotilla log dump'; start broker %d with an empty data directory",
		ErrDeclaredLost, id)
}

// Ban durably replaces the promise and bans the lost brokers, and then drops their connections. It returns
// ErrOtherRecovery unless the present promise is from or to.
func (n *Node) Ban(lost []Member, from, to Promise) error {
	return n.ban(lost, func(r *identityRecord) error {
		if r.Promise != from && r.Promise != to {
			return ErrOtherRecovery
		}
		r.Promise = to
		return nil
	})
}

func (n *Node) ban(lost []Member, also func(*identityRecord) error) error {
	added := slices.DeleteFunc(slices.Clone(lost), n.cfg.Identity.Bans)
	err := n.cfg.Identity.update(func(r *identityRecord) error {
		r.Lost = withMembers(r.Lost, added)
		return also(r)
	})
	if err != nil {
		return err
	}
	for _, m := range added {
		n.cfg.Transport.PeerDown(ServerAddress(m.Broker))
	}
	return nil
}

// learnBans copies the State's bans to broker.json, for brokers that have joined after the recovery.
func (n *Node) learnBans(s *State) {
	if !slices.ContainsFunc(s.Lost, func(m Member) bool { return !n.cfg.Identity.Bans(m) }) {
		return
	}
	if err := n.ban(s.Lost, func(*identityRecord) error { return nil }); err != nil {
		n.log.Error("broker.json cannot be written", "error", err)
	}
}
