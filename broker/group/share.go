package group

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
)

// Share groups (KIP-932) are groups of the newer protocol whose members may have the same partitions. So nobody waits
// for anybody: a member goes to its part of the target at once. What the members have received and settled is no matter
// of the group but of the partitions (package queue).

// Share is the type of share groups, and their protocol type.
const Share = "share"

func (g *group) share() bool { return g.newer && g.protocolType == Share }

// refuses keeps share groups and consumer groups apart. A group stays of its kind until it is deleted.
func (g *group) refuses(ev Event) *api.Error {
	if err := g.separatesStreams(ev); err != nil {
		return err
	}
	switch e := ev.(type) {
	case *Join:
		if g.share() {
			return api.Errorf(api.CodeInconsistentProtocol, "group %q is a share group: consumers need a group of another name",
				g.id)
		}
	case *Commit, *TxnCommit, *SetOffsets:
		if g.share() {
			return api.Errorf(api.CodeUnknownGroup, "group %q is a share group, which has no committed offsets", g.id)
		}
	case *Heartbeat:
		if e.Share && !g.share() && !g.fresh {
			return api.Errorf(api.CodeUnknownGroup,
				"group %q is a consumer group: members of share groups need a group of another name", g.id)
		}
		if !e.Share && g.share() {
			return api.Errorf(api.CodeUnknownGroup, "group %q is a share group: consumers need a group of another name", g.id)
		}
	}
	return nil
}

// shareTarget is where a member of a share group goes: it gets all of its target, whoever else has that.
func (g *group) shareTarget(m *member) place {
	next := place{epoch: g.targetEpoch, previous: m.epoch}
	if next.epoch == m.epoch {
		next.previous = m.previous
	}
	for _, t := range m.target {
		had, ok := find(m.parts, t)
		if !ok {
			had.epoch = next.epoch
		}
		next.parts = append(next.parts, part{t.TopicPartition, t.id, had.epoch})
	}
	return next
}

// strategy is what the package assign calls the assignor of a target.
func strategy(assignor string) string {
	switch assignor {
	case Range:
		return assign.Range
	case assign.Shared:
		return assign.Shared
	}
	return assign.Sticky
}

// refuseShareOffsets returns an error if a group is a share group, which has no committed offsets.
func (t *term) refuseShareOffsets(name string) (err error) {
	t.machine.view(name, func(g *group) {
		if g != nil && g.share() {
			err = g.refuses(&SetOffsets{})
		}
	})
	return err
}
