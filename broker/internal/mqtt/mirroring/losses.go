package mirroring

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Reason says why an item is not copied, or only in part. The values are sent between brokers and clusters.
type Reason byte

// The source finds the reasons up to lastSourceReason, and the target the others.
const (
	noLoss Reason = iota
	spansTopics
	tooLarge
	unreleased
	groupStays
	inUse
	noRoom
	invalid
	storedElsewhere
	beforeBase

	lastSourceReason = groupStays
)

var reasons = map[Reason]string{
	spansTopics:     "they also use topics that the mirror does not copy, and lose their messages there",
	tooLarge:        fmt.Sprintf("each exceeds %d MiB", itemBytesMax>>20),
	unreleased:      "they stay with a topic that the mirror does not copy, and have unreleased messages with QoS 2",
	groupStays:      "they share a subscription to a topic of the target, and can get its messages again",
	inUse:           "clients of the target use the same names",
	noRoom:          "they exceed a limit of the target",
	invalid:         "they are invalid",
	storedElsewhere: "the target stores their messages in another topic",
	beforeBase:      "their backlog begins before the target's topic began to serve MQTT",
}

var kinds = map[state.ItemKind]string{state.GroupItem: "shared MQTT subscriptions",
	state.SessionItem: "MQTT sessions", state.RetainedItem: "retained MQTT messages"}

// Loss counts the items of one kind that have one reason, and names the first.
type Loss struct {
	Kind   state.ItemKind
	Reason Reason
	Count  int
	First  string
}

// Losses has at most one Loss for each kind and reason.
type Losses []Loss

func (all Losses) find(l Loss) *Loss {
	for i := range all {
		if all[i].Kind == l.Kind && all[i].Reason == l.Reason {
			return &all[i]
		}
	}
	return nil
}

func (all *Losses) add(l Loss) {
	if old := all.find(l); old != nil {
		old.Count += l.Count
	} else {
		*all = append(*all, l)
	}
}

func (l Loss) describe(tenant tenancy.Key) string {
	return fmt.Sprintf("%s (%d, such as %.200q)%s, because %s", kinds[l.Kind], l.Count, l.First, ofTenant(tenant),
		reasons[l.Reason])
}

func ofTenant(tenant tenancy.Key) string {
	if tenant == tenancy.Default {
		return ""
	}
	return fmt.Sprintf(" of tenant %q", tenant.Name())
}
