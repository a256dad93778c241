// Package linetest is the smallest complete front end. It is an example and a test: no release registers it.
//
// A client sends "LOGIN user password" or "PUT topic value" on a line. It gets "OK", or "ERR" and an error code.
package linetest

import (
	"bufio"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Protocol is the entry for frontend.All.
var Protocol = &server.Protocol{
	Name: "line", Title: "line", Listener: "LINE",
	Flags: func(fs *pflag.FlagSet) { fs.Int("line-max-bytes", 64<<10, "maximum length of a line") },
	Start: func(s *server.Server, h server.Host) error {
		maxBytes, err := h.Flags.GetInt("line-max-bytes")
		s.HandleTCP(func(nc *server.Client) { serve(s, nc, maxBytes) })
		return err
	},
}

var (
	errShutdown    = errors.New("the broker is shutting down")
	errSessionOver = errors.New("the credentials have expired or were revoked")
)

// conn is a connection. It only answers requests, so its reader sends and it needs no writer.
type conn struct {
	*pushconn.Conn
	server *server.Server
	nc     *server.Client
	broker api.Broker // applies the client's ACLs, tenant and quotas; nil until it has authenticated
}

func serve(s *server.Server, nc *server.Client, maxBytes int) {
	c := &conn{server: s, nc: nc}
	c.Conn = pushconn.New(s, nc, pushconn.Options{ErrShutdown: errShutdown, ErrSessionOver: errSessionOver})
	var err error
	defer func() { _ = c.End(err) }() // the protocol has no way to tell the client the cause
	c.SetSilence(server.IdleTimeout)
	err = c.useTransport()
	lines := bufio.NewReaderSize(c, maxBytes)
	for err == nil {
		err = c.answer(lines)
	}
}

// useTransport admits a client that needs no password: it has a certificate, or the listener has no authentication.
func (c *conn) useTransport() error {
	c.server.ReadWithin(c.nc, server.LoginTimeout) // for the TLS handshake
	session, err := c.nc.Session()
	if err != nil || session.Principal == (api.Principal{}) {
		return err
	}
	return c.admit(session)
}

func (c *conn) admit(session api.Session) error {
	if err := server.AdmitTenant(c.nc, session.Principal); err != nil {
		return err
	}
	c.SetSession(session)
	c.LiftDeadline()
	c.broker = c.server.Access(c.Caller(""))
	return nil
}

// answer handles one line. An error closes the connection.
func (c *conn) answer(lines *bufio.Reader) error {
	line, err := lines.ReadSlice('\n')
	if err != nil {
		return err
	}
	reply := "OK\n"
	if err := c.handle(string(line[:len(line)-1])); err != nil {
		reply = "ERR " + api.CodeOf(err).String() + "\n"
	}
	c.Send([]byte(reply))
	return nil
}

func (c *conn) handle(line string) error {
	verb, rest, _ := strings.Cut(line, " ")
	name, value, _ := strings.Cut(rest, " ")
	switch verb {
	case "LOGIN":
		return c.logIn(name, value)
	case "PUT":
		return c.put(name, value)
	}
	return api.Errorf(api.CodeInvalidRequest, "unknown command")
}

func (c *conn) logIn(user, password string) error {
	session, err := c.server.CheckSecret(c.Context(), c.Host(), user, password)
	if err != nil {
		return err
	}
	return c.admit(session)
}

func (c *conn) put(topic, value string) error {
	if c.broker == nil || c.SessionOver() {
		return api.Errorf(api.CodeAuthenticationFailed, "authentication required")
	}
	defer func(began time.Time) { c.server.OnRequest("PUT", time.Since(began)) }(time.Now())
	ctx := c.Context()
	if err := server.Throttle(ctx, c.broker, api.UsesProduce); err != nil {
		return err
	}
	memory := server.Account{Budget: c.server.Memory.ShareOf(c.Principal())}
	defer memory.Close()
	if err := memory.Reserve(ctx, int64(len(value)), server.StallTimeout); err != nil {
		return err
	}
	return appendValue(ctx, c.broker, topic, value)
}

func appendValue(ctx context.Context, b api.Broker, topic, value string) error {
	builder := record.NewBuilder(record.BuilderOptions{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1})
	if err := builder.Append(record.Record{Value: []byte(value), Timestamp: time.Now().UnixMilli()}); err != nil {
		return err
	}
	batch, err := builder.Build()
	if err == nil {
		_, err = b.Append(ctx, api.AppendRequest{TopicPartition: api.TopicPartition{Topic: topic}, Batch: batch})
	}
	return err
}
