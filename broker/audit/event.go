// Package audit keeps a log of logins, refusals and administrative changes: who, from where, what, and what became of
// it. It is a file of JSON lines, and optionally a topic.
//
//	event.go    a line
//	log.go      from events to lines: what is folded, what is lost when there is too much
//	file.go     the file
//	changes.go  the interceptor that logs administrative changes
//	logins.go   decorators that tell of logins, by password and by certificate
//
// Nothing secret is in it, and no request waits for it for longer than changeWait.
package audit

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Kind is what an event is about.
type Kind string

// The kinds of events.
const (
	Login   Kind = "login"
	Refusal Kind = "refusal"
	Change  Kind = "change"
	// Lost tells of events for which there was no time or space.
	Lost Kind = "lost"
)

// succeeded is the Outcome of what has worked.
const succeeded = "OK"

// Event is one line of the log.
type Event struct {
	Time   time.Time    `json:"time"`
	Broker api.BrokerID `json:"broker"`
	Kind   Kind         `json:"event"`
	// Action is what was tried: a method of api.Broker, an operation of Kafka's permissions, or a way to log in.
	Action string `json:"action,omitempty"`
	// Outcome is OK, or the code of the error.
	Outcome string `json:"outcome,omitempty"`
	// Principal is whom the caller has proved to be. Claimed is the user as whom he could not log in, if there is one.
	Principal string `json:"principal,omitempty"`
	Claimed   string `json:"claimed,omitempty"`
	Host      string `json:"host,omitempty"`
	ClientID  string `json:"client_id,omitempty"`
	Listener  string `json:"listener,omitempty"`
	// On is what it was tried on.
	On []string `json:"on,omitempty"`
	// Details are what was asked for.
	Details map[string]any `json:"details,omitempty"`
	// Repeated is how often the same happened again since the line before. On and ClientID are then some of many.
	Repeated int `json:"repeated,omitempty"`
}

// by fills in who calls.
func by(kind Kind, c api.Caller) Event {
	return Event{
		Kind: kind, Principal: c.Principal.String(), Host: c.Host, ClientID: ops.Clip(c.ClientID), Listener: c.Listener,
	}
}

func outcome(err error) string {
	if err == nil {
		return succeeded
	}
	return cmp.Or(ops.OwnOutcome(err), api.CodeOf(err).String())
}

// lineMax bounds a line, in bytes. Details that do not fit are left out, and then the last names.
const lineMax = 16 << 10

// line is the event as JSON, with a line end.
func (e Event) line() []byte {
	b, err := json.Marshal(e)
	if err != nil || len(b) > lineMax {
		e.Details = map[string]any{"left_out": "too long"}
		e.On = e.On[:min(len(e.On), onMax)]
		b, _ = json.Marshal(e) // nothing in it can fail
	}
	for len(b) > lineMax && len(e.On) > 1 {
		e.On = e.On[:len(e.On)-1]
		b, _ = json.Marshal(e)
	}
	return append(b, '\n')
}
