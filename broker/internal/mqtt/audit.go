package mqtt

import (
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// auditConnect logs only a refused takeover. No ACL names a session, so the authorizer does not see that refusal.
func auditConnect(c *ops.Call) ops.Event {
	if c.Err != error(ErrNotOwner) { // errors.Is would match every error with its code
		return ops.Event{Omit: true}
	}
	return ops.Event{Refused: "take-over", On: onSessions(c, c.Arg.(*ConnectRequest).ClientID)}
}

func auditDelete(c *ops.Call) ops.Event {
	req := c.Arg.(*DeleteRequest)
	return ops.Event{On: onSessions(c, req.ClientIDs...),
		Details: ops.Details{"deleted": len(*c.Result.(*[]string)), "offline_ms": req.OfflineMs}}
}

func auditDeleteRetained(c *ops.Call) ops.Event {
	topic := c.Arg.(*DeleteRetainedRequest).Topic
	return ops.Event{On: ops.On("mqtt-topic", tenancy.OfCaller(c.Caller()).Qualify(topic[:min(len(topic), MaxFilter)])),
		Details: ops.Details{"deleted": *c.Result.(*bool)}}
}

func onSessions(c *ops.Call, clientIDs ...string) []string {
	names := make([]string, min(len(clientIDs), ops.NamesMax))
	for i := range names {
		names[i] = tenancy.OfCaller(c.Caller()).Qualify(clientIDs[i])
	}
	return ops.On("mqtt-session", names...)
}
