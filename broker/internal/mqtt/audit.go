package mqtt

import (
	"errors"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// auditConnect logs a refused session. No ACL names a session, so the authorizer does not record these refusals.
func auditConnect(c *ops.Call) ops.Event {
	err := c.Err
	if errors.Is(err, ErrLimit) { // it has no code
		err = api.Errorf(api.CodeThrottled, "%v", err)
	}
	e := ops.ConnectionEvent(err, onSessions(c, c.Arg.(*ConnectRequest).ClientID))
	if c.Err == error(ErrNotOwner) { // errors.Is would match every error with its code
		e.Refused = "take-over"
	}
	return e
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
