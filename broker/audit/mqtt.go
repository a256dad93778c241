package audit

import (
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// afterMQTT logs the calls on MQTT sessions. No ACL names a session, so Refused does not see a refused takeover.
func (w watcher) afterMQTT(c *ops.Call) {
	switch req := c.Arg.(type) {
	case *mqtt.ConnectRequest:
		if c.Err == error(mqtt.ErrNotOwner) { // errors.Is would match every error with its code
			e := by(Refusal, *c.Caller())
			e.Action, e.Outcome, e.On = "take-over", "REFUSED", onSessions(c, req.ClientID)
			w.log.add(e)
		}
	case *mqtt.DeleteRequest:
		if !isRefusal(c.Err) {
			e := by(Change, *c.Caller())
			e.Action, e.Outcome, e.On = c.Op.Name, outcome(c.Err), onSessions(c, req.ClientIDs...)
			e.Details = details{"deleted": len(*c.Result.(*[]string)), "offline_ms": req.OfflineMs}
			w.log.add(e)
		}
	}
}

func onSessions(c *ops.Call, clientIDs ...string) []string {
	names := make([]string, min(len(clientIDs), onMax))
	for i := range names {
		names[i] = tenancy.OfCaller(c.Caller()).Qualify(clientIDs[i])
	}
	return on("mqtt-session", names...)
}
