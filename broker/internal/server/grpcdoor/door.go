// Package grpcdoor is what comes before the handlers of a gRPC server: it finds out who is calling, gives each call the
// broker as its caller may use it, and bounds what decoding takes. The front ends that speak gRPC share it.
package grpcdoor

import (
	"context"
	"encoding/base64"
	"errors"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/readiness"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// HeaderBytesMax bounds the headers of a call, which anybody may send. gRPC would take 16 MiB.
const HeaderBytesMax = 64 << 10

// Door is where all calls of a server come in. Only Gate, Starting and Diverted are optional.
type Door struct {
	Access   api.Access
	Logins   api.Authenticator
	Listener string // its name, for permissions and the audit log
	// Status makes the server's errors.
	Status func(error) error
	// Gate refuses calls until the broker's metadata is current.
	Gate *readiness.Gate
	// Starting replaces Gate.Admit while the Gate is closed. who is the principal of the connection: passwords and
	// tokens are not checked before the Gate opens.
	Starting func(ctx context.Context, method string, who api.Principal) error
	// Diverted returns the error with which a sick broker refuses a method, or nil.
	Diverted func(method string) error
}

// Credentials are for the server's option grpc.Creds.
func Credentials() credentials.TransportCredentials { return greeter{} }

// ClientIDHeader is the metadata key of the client ID. gRPC allows all characters in values whose key ends in -bin.
const ClientIDHeader = "flotilla-client-id-bin"

// clientIDMax is what is kept of a client ID, in bytes.
const clientIDMax = 256

// greeter is gRPC's hook for new connections. It finds out who is at the other end, on the goroutine of the connection.
type greeter struct{}

// greeted is what greeter leaves with the connection, for callerOf.
type greeted struct {
	api.Principal
	conn net.Conn
}

// AuthType implements credentials.AuthInfo.
func (greeted) AuthType() string { return "flotilla" }

func (greeter) ServerHandshake(nc net.Conn) (net.Conn, credentials.AuthInfo, error) {
	s, err := api.SessionOf(nc)
	return nc, greeted{s.Principal, nc}, err
}

func (greeter) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("grpcdoor: greeter is for servers")
}

func (greeter) Info() credentials.ProtocolInfo            { return credentials.ProtocolInfo{} }
func (g greeter) Clone() credentials.TransportCredentials { return g }
func (greeter) OverrideServerName(string) error           { return nil }

type brokerKey struct{}

// BrokerOf returns the broker with the permissions of whoever makes this call. Handlers have no other way to the
// broker.
func BrokerOf(ctx context.Context) api.Broker { return ctx.Value(brokerKey{}).(api.Broker) }

type tenantKey struct{}

// TenantOf returns the tenant of whoever makes this call. State that callers share by name needs it in its key.
func TenantOf(ctx context.Context) tenancy.Key {
	key, _ := ctx.Value(tenantKey{}).(tenancy.Key)
	return key
}

// HealthService answers everybody: balancers have neither certificate nor password.
const HealthService = "/grpc.health.v1.Health/"

// Admit finds out who is calling. Each call passes here once, before its handler.
func (d *Door) Admit(ctx context.Context, method string) (context.Context, api.Session, error) {
	c := d.callerOf(ctx)
	var session api.Session // stays empty for a client with a certificate: when that expires, its connection is closed
	if err := d.passGate(ctx, method, c.Principal); err != nil {
		return nil, session, d.Status(err)
	}
	headers := metadata.ValueFromIncomingContext(ctx, "authorization")
	if len(headers) > 0 && d.Gate.IsOpen() {
		var err error
		if session, err = d.logIn(api.WithListener(ctx, d.Listener), c.Host, headers[0]); err != nil {
			return nil, session, d.Status(err)
		}
		c.Principal = session.Principal
		loggedIn(ctx)
		ctx = api.WithSession(ctx, session)
	}
	if c.Principal == (api.Principal{}) && !strings.HasPrefix(method, HealthService) {
		reason := "the client has sent no token, no password and no certificate"
		if len(headers) > 0 {
			reason = "the broker is starting, and accepts only certificates until it is ready"
		}
		server.ReportNoLogin(connOf(ctx), reason)
		return nil, session, d.Status(api.Errorf(api.CodeAuthenticationFailed,
			"authentication required: use a certificate, a user and password, or a token"))
	}
	if key := tenancy.OfCaller(&c); key != tenancy.Default {
		ctx = context.WithValue(ctx, tenantKey{}, key)
	}
	if err := server.AdmitTenant(connOf(ctx), c.Principal); err != nil {
		return nil, session, d.Status(err)
	}
	if c.Principal != (api.Principal{}) {
		server.NoteRequest(connOf(ctx), c.Principal, c.ClientID, func() string {
			return strings.Join(metadata.ValueFromIncomingContext(ctx, "user-agent"), " ")
		})
	}
	return context.WithValue(ctx, brokerKey{}, d.Access(c)), session, nil
}

func (d *Door) passGate(ctx context.Context, method string, who api.Principal) error {
	if d.Starting != nil && !d.Gate.IsOpen() {
		return d.Starting(ctx, method, who)
	}
	if d.Diverted != nil && d.Gate.IsOpen() {
		return d.Diverted(method)
	}
	return d.Gate.Admit(ctx)
}

// loggedIn tells the connection that its client has proved who it is.
func loggedIn(ctx context.Context) {
	if c, ok := connOf(ctx).(api.Conn); ok {
		c.Known()
	}
}

// connOf returns the connection of a call, or nil.
func connOf(ctx context.Context) net.Conn {
	if p, ok := peer.FromContext(ctx); ok {
		if g, ok := p.AuthInfo.(greeted); ok {
			return g.conn
		}
	}
	return nil
}

// logIn takes an authorization header: Basic (RFC 7617) or Bearer (RFC 6750).
func (d *Door) logIn(ctx context.Context, host, header string) (api.Session, error) {
	scheme, rest, _ := strings.Cut(header, " ")
	if strings.EqualFold(scheme, "Bearer") {
		return d.Logins.Token(ctx, host, rest)
	}
	b, err := base64.StdEncoding.DecodeString(rest)
	name, password, ok := strings.Cut(string(b), ":")
	if err != nil || !ok || !strings.EqualFold(scheme, "Basic") {
		server.ReportNoLogin(connOf(ctx), "the authorization header is invalid")
		return api.Session{}, api.Errorf(api.CodeAuthenticationFailed,
			"the authorization header is neither 'Basic' with a user and a password nor 'Bearer' with a token")
	}
	return d.Logins.Password(ctx, host, name, password)
}

// errSessionEnded ends a stream as if its connection had broken: clients begin another one then, and log in for that.
var errSessionEnded = status.Error(codes.Unavailable,
	"the credentials have expired or were revoked: log in again")

// Stream is a grpc.StreamServerInterceptor. A stream ends when what its client has logged in with does not count any
// more.
func (d *Door) Stream(
	srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler,
) error {
	ctx, session, err := d.Admit(stream.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer d.Logins.Watch(session, func() { cancel(errSessionEnded) })()
	err = handle(srv, &admitted{stream, ctx})
	if errors.Is(context.Cause(ctx), errSessionEnded) || err != nil && session.Over() {
		return errSessionEnded
	}
	return err
}

// Waiting runs a call that may wait for records or messages, and ends its wait when the session does not count any
// more. Other calls are left to finish: their clients could not tell whether they had taken effect.
func (d *Door) Waiting(ctx context.Context, s api.Session, req any, handle grpc.UnaryHandler) (any, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer d.Logins.Watch(s, func() { cancel(errSessionEnded) })()
	resp, err := handle(ctx, req)
	if err != nil && (errors.Is(context.Cause(ctx), errSessionEnded) || s.Over()) {
		return nil, errSessionEnded
	}
	return resp, err
}

// admitted is a stream whose caller is known.
type admitted struct {
	grpc.ServerStream
	ctx context.Context
}

func (a *admitted) Context() context.Context { return a.ctx }

func (d *Door) callerOf(ctx context.Context) api.Caller {
	c := api.Caller{Principal: api.Anonymous, Host: ClientHost(ctx), Listener: d.Listener}
	if p, ok := peer.FromContext(ctx); ok {
		if who, ok := p.AuthInfo.(greeted); ok {
			c.Principal = who.Principal
		}
	}
	if ids := metadata.ValueFromIncomingContext(ctx, ClientIDHeader); len(ids) > 0 {
		c.ClientID = ids[0][:min(len(ids[0]), clientIDMax)]
	}
	return c
}

// ClientHost is the client's address without the port.
func ClientHost(ctx context.Context) string {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return ""
	}
	return server.HostOf(p.Addr.String())
}
