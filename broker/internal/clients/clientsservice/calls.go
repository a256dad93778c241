package clientsservice

import (
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/rate"
)

type listCall struct {
	clients.Scope
	clients.ListRequest
}

type closeCall struct {
	clients.Scope
	clients.CloseRequest
}

// See calls.Fields before changing any message.
var (
	methodList = calls.Method[listCall, clients.List]{Number: peercall.ClientsList,
		Request: func(f *calls.Fields, c *listCall) {
			calls.Part(f, &c.Scope, scopeFields)
			calls.String(f, &c.ID)
			calls.String(f, &c.Protocol)
			calls.String(f, &c.User)
			calls.String(f, &c.Address)
			calls.String(f, &c.Find)
			calls.String(f, &c.Order)
			calls.Int(f, &c.Limit)
		},
		Response: func(f *calls.Fields, l *clients.List) {
			calls.List(f, &l.Connections, connectionFields)
			calls.List(f, &l.Protocols, func(f *calls.Fields, p *clients.ProtocolCount) {
				calls.String(f, &p.Protocol)
				calls.Int(f, &p.Connections)
				calls.Int(f, &p.Closed)
			})
		}}
	methodClose = calls.Method[closeCall, clients.Connection]{Number: peercall.ClientsClose, Response: connectionFields,
		Request: func(f *calls.Fields, c *closeCall) {
			calls.Part(f, &c.Scope, scopeFields)
			calls.String(f, &c.ID)
			calls.String(f, &c.Reason)
		}}
	// methodProducers takes a stored topic name.
	methodProducers = calls.Method[string, []clients.Producer]{Number: peercall.ClientsProducers,
		Request: calls.String[string], Response: calls.ListOf(producerFields)}
)

func scopeFields(f *calls.Fields, s *clients.Scope) {
	calls.String(f, &s.Tenant)
	calls.Bool(f, &s.AllTenants)
	calls.Bool(f, &s.OnlyUsers)
}

func readingFields(f *calls.Fields, r *rate.Reading) {
	calls.Int(f, &r.Total)
	calls.Float(f, &r.PerSecond)
}

func connectionFields(f *calls.Fields, c *clients.Connection) {
	calls.String(f, &c.ID)
	calls.Int(f, &c.Broker)
	calls.String(f, &c.Protocol)
	calls.String(f, &c.Listener)
	calls.Bool(f, &c.WebSocket)
	calls.String(f, &c.User)
	calls.String(f, &c.ClientID)
	calls.String(f, &c.Software)
	calls.String(f, &c.Address)
	calls.Int(f, &c.SinceMs)
	calls.Int(f, &c.ClosedMs)
	calls.Bool(f, &c.Shared)
	calls.Part(f, &c.BytesIn, readingFields)
	calls.Part(f, &c.BytesOut, readingFields)
	calls.String(f, &c.Encryption)
}

func producerFields(f *calls.Fields, p *clients.Producer) {
	calls.String(f, &p.Protocol)
	calls.String(f, &p.User)
	calls.String(f, &p.Host)
	calls.String(f, &p.ClientID)
	calls.String(f, &p.Exchange)
	calls.String(f, &p.Tenant)
	calls.Bool(f, &p.Others)
	calls.Int(f, &p.LastWriteMs)
	calls.Part(f, &p.Messages, readingFields)
	calls.Part(f, &p.Bytes, readingFields)
}
