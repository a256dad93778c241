package mqtt

import (
	"errors"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// reasonStringMax is in bytes.
const reasonStringMax = 256

var (
	errDisconnected = errors.New("the client sent DISCONNECT")
	errLost         = errors.New("the connection was lost")
	errInternal     = packet.UnspecifiedError.Errorf("internal error")
	errShutdown     = packet.ServerShuttingDown.Errorf("the broker is shutting down")
	errKeepAlive    = packet.KeepAliveTimeout.Errorf("the client was silent for too long")
	errSessionOver  = packet.NotAuthorized.Errorf("the credentials have expired or were revoked")
)

// reasonOf returns ServerBusy for every failure that may pass, or whose outcome is unknown. No acknowledgement can
// carry that code, so the connection ends and the client sends its request again.
func reasonOf(err error) packet.Reason {
	switch e, ok := errors.AsType[*packet.Error](err); {
	case ok:
		return e.Reason
	case errors.Is(err, mqtt.ErrTakenOver):
		return packet.SessionTakenOver
	case errors.Is(err, mqtt.ErrReserved):
		return packet.NotAuthorized
	case errors.Is(err, mqtt.ErrLimit):
		return packet.QuotaExceeded
	case errors.Is(err, mqtt.ErrQueueRefused):
		return packet.ImplementationSpecificError
	}
	switch api.CodeOf(err) {
	case api.CodeAuthenticationFailed:
		return packet.BadUserNameOrPassword
	case api.CodeUnsupportedMechanism:
		return packet.BadAuthenticationMethod
	case api.CodeTopicNotAuthorized, api.CodeGroupNotAuthorized, api.CodeClusterNotAuthorized:
		return packet.NotAuthorized
	case api.CodeInvalidRecord:
		return packet.PayloadFormatInvalid
	case api.CodePolicyViolation:
		return packet.QuotaExceeded
	case api.CodeInvalidRequest, api.CodeInvalidTopic, api.CodeMessageTooLarge:
		return packet.ImplementationSpecificError
	}
	return packet.ServerBusy
}

// explain adds the text of an error to a packet, if the client wants it and the packet stays within its limit.
func (c *conn) explain(p *packet.Packet, err error) {
	if !c.wantsProblems && p.Type != packet.ConnAck && p.Type != packet.Disconnect {
		return
	}
	text := err.Error()
	text = sendable(strings.ToValidUTF8(text[:min(len(text), reasonStringMax)], ""))
	if p.Properties = (packet.Properties{{ID: packet.ReasonString, Text: text}}); !c.fits(len(p.Append(nil, c.version))) {
		p.Properties = nil
	}
}

// isOutage reports whether a refused client should simply connect again. Version 5 then gets no CONNACK, as from a
// server that is down: libmosquitto takes each refusal in that version for a protocol error, and stops reconnecting.
func isOutage(err error) bool {
	reason := reasonOf(err)
	return reason == packet.ServerShuttingDown || reason == packet.ServerBusy && err != mqtt.ErrMirrored
}

// lacksMemory reports whether a connection ends because the broker is short of memory. The client then gets no
// DISCONNECT: libmosquitto 2.0.11 does not reconnect after one, even with the reason "server busy".
func lacksMemory(err error) bool { return err == server.ErrNoMemory || err == mqtt.ErrNoMemory }

// sendRefusal tells the client why its connection ends, as far as its version can.
func (c *conn) sendRefusal(err error) {
	p := &packet.Packet{Type: packet.Disconnect, Reason: reasonOf(err)}
	if c.session == nil {
		p.Type = packet.ConnAck
	}
	switch {
	case c.session != nil && lacksMemory(err):
		return
	case c.version == packet.V5 && c.session == nil && isOutage(err):
		return
	case c.version == packet.V5, p.Reason == packet.UnsupportedProtocolVersion && c.session == nil:
	case c.session != nil || !c.introduced:
		return
	}
	switch {
	case p.Reason.AllowedIn(p.Type):
	case p.Type == packet.ConnAck:
		p.Reason = packet.ServerUnavailable
	case p.Reason == packet.BadUserNameOrPassword:
		p.Reason = packet.NotAuthorized
	default:
		p.Reason = packet.ProtocolError
	}
	c.explain(p, err)
	_ = c.send(p)
}
