package sessions

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/machinetest"
	"github.com/flotilla-log/flotilla/proto/record"
)

// mirrorChange returns the change for one of these verbs of TestTraces, or nil. The link is dr, unless link=L is given.
//
//	copy-session CLIENT FILTER position=N expiry=S [offline=S] [will=TOPIC] [delay=S]
//	copy-group FILTER position=N [pending=N]
//	copy-retained TOPIC PAYLOAD
//	drop-copy KIND NAME, demote KIND NAME     KIND is session, group or retained
//	promote
func mirrorChange(e *machinetest.Event) state.Change {
	link := func() string { return cmp.Or(e.Option("link"), "dr") }
	position := func() state.Positions {
		return state.Positions{tracePartition: record.Offset(e.Number(e.Option("position")))}
	}
	item := func() state.Item {
		kinds := map[string]state.ItemKind{"session": state.SessionItem, "group": state.GroupItem,
			"retained": state.RetainedItem}
		return state.Item{Kind: kinds[e.Next()], Key: state.Key{Name: e.Next()}}
	}
	switch e.Verb {
	case "copy-session":
		x := &state.Session{Terms: connectOf(e).Terms, Positions: position(),
			DisconnectedMs: 1000 * e.Number(e.Option("offline"))}
		sub := state.Subscription{Subscription: mqtt.Subscription{Filter: e.Next(), QoS: 1}}
		x.Subscriptions = map[string]state.Subscription{sub.Filter: sub}
		return &state.CopySession{Link: link(), Session: x}
	case "copy-group":
		g := &state.Group{Key: state.Key{Name: e.Next()}, Positions: position()}
		if offset := e.Option("pending"); offset != "" {
			g.Pending = map[state.Ref]state.Conn{{Partition: tracePartition, Offset: record.Offset(e.Number(offset))}: {}}
		}
		return &state.CopyGroup{Link: link(), Group: g}
	case "copy-retained":
		m := &mqtt.Message{Topic: e.Next(), Payload: []byte(e.Next()), Retain: true}
		return &state.CopyRetained{Retained: &state.Retained{Message: m}}
	case "drop-copy":
		return &state.DropCopy{Link: link(), Item: item()}
	case "demote":
		return &state.Demote{Link: link(), Item: item()}
	case "promote":
		return &state.Promote{Link: link()}
	}
	return nil
}
