package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// gRPC reports a failed connection only as text, which is the same for a broker that requires TLS, a Kafka port, and a
// proxy whose broker is still starting. A probe tells them apart. It sends no password and no token.

const (
	// probeTimeout bounds all connections of one probe.
	probeTimeout = time.Second
	// http2Greeting is the client preface and an empty SETTINGS frame.
	http2Greeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	// kafkaGreeting is an ApiVersions request of version 0, without a client ID.
	kafkaGreeting      = "\x00\x00\x00\x0a" + "\x00\x12\x00\x00" + kafkaCorrelationID + "\xff\xff"
	kafkaCorrelationID = "flot"

	needsGRPCPort = "--brokers needs the gRPC port, which is 7070 by default"
)

// diagnosis says why an address cannot be used. It is the zero value if the address serves HTTP/2.
type diagnosis struct {
	text string
	// exit is the exit code of a mistake that waiting cannot correct. It is 0 if the broker may still be starting.
	exit int
}

func mistake(exit int, format string, args ...any) diagnosis {
	return diagnosis{text: fmt.Sprintf(format, args...), exit: exit}
}

// reply is the start of what a server answers to a greeting.
type reply struct {
	head [8]byte
	err  error
}

// isHTTP2 reports whether the reply begins with a SETTINGS frame.
func (r reply) isHTTP2() bool { return r.err == nil && string(r.head[3:]) == "\x04\x00\x00\x00\x00" }

func (r reply) isKafka() bool { return r.err == nil && string(r.head[4:]) == kafkaCorrelationID }

// failedIn reports whether a net.OpError with this operation ended the connection.
func (r reply) failedIn(op string) bool {
	e, ok := errors.AsType[*net.OpError](r.err)
	return ok && e.Op == op
}

// greet sends a greeting on a new connection, which uses TLS unless cfg is nil. ctx must have a deadline.
func greet(ctx context.Context, addr string, cfg *tls.Config, greeting string) (r reply) {
	dial := new(net.Dialer).DialContext
	if cfg != nil {
		cfg = cfg.Clone()
		if greeting == http2Greeting {
			cfg.NextProtos = []string{"h2"}
		}
		dial = (&tls.Dialer{Config: cfg}).DialContext
	}
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return reply{err: err}
	}
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	defer stop()
	_, _ = io.WriteString(conn, greeting) // the read has the better error, such as a TLS alert
	_, r.err = io.ReadFull(conn, r.head[:])
	return r
}

// WhyUnreachable says why no connection to addr can be made, and which flag to check. It returns "" if one can be made.
func (a *App) WhyUnreachable(ctx context.Context, addr string) string { return a.probe(ctx, addr).text }

func (a *App) probe(ctx context.Context, addr string) diagnosis {
	ctx, cancel := context.WithTimeout(ctx, min(probeTimeout, a.Timeout))
	defer cancel()
	if _, port, err := net.SplitHostPort(addr); err != nil || port == "" || strings.Contains(addr, "://") {
		return mistake(ExitUsage, "--brokers: %q is not host:port, such as 127.0.0.1:7070", addr)
	}
	var cfg *tls.Config
	if a.TLSDir != "" {
		var err error
		cfg, err = client.LoadTLS(a.TLSDir)
		if err != nil {
			return mistake(ExitUsage, "--tls-dir: %v", err)
		}
	}
	r := greet(ctx, addr, cfg, http2Greeting)
	switch {
	case r.isHTTP2():
		return diagnosis{}
	case r.err == nil:
		return mistake(ExitUnavailable, "%s serves another protocol: %s", addr, needsGRPCPort)
	case isError[*net.AddrError](r.err):
		return mistake(ExitUsage, "--brokers: %v", r.err)
	case isError[x509.HostnameError](r.err):
		return mistake(ExitUnavailable, "%s: --brokers must name a host of the broker's certificate (%v)", addr, r.err)
	case isError[*tls.CertificateVerificationError](r.err):
		return mistake(ExitUnavailable, "%s is not trusted: check that --tls-dir has the cluster's ca.crt (%v)",
			addr, r.err)
	case r.failedIn("remote error") && strings.Contains(r.err.Error(), "certificate"): // alerts have no exported type
		return mistake(ExitRefused, "%s refuses the client's certificate: check tls.crt in --tls-dir (%v)", addr, r.err)
	case ctx.Err() != nil && !r.failedIn("dial"):
		return diagnosis{text: addr + " accepts connections but does not answer: the broker is frozen or overloaded, " +
			"unless --brokers has the wrong port"}
	case ctx.Err() != nil:
		return diagnosis{text: addr + " does not answer: check its host, --brokers, and that no firewall blocks the port"}
	case r.failedIn("dial"):
		return diagnosis{text: fmt.Sprintf("no broker at %s (%v): check --brokers, or start the broker", addr,
			errors.Unwrap(r.err))}
	}
	return probeOtherProtocols(ctx, addr, cfg)
}

// probeOtherProtocols examines a server that has closed the connection. Only an answer in another protocol proves a
// mistake, because a proxy also closes connections while its broker is starting.
func probeOtherProtocols(ctx context.Context, addr string, cfg *tls.Config) diagnosis {
	if cfg == nil {
		r := greet(ctx, addr, &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}, http2Greeting)
		if isError[*tls.CertificateVerificationError](r.err) {
			return mistake(ExitUnavailable,
				"%s requires TLS: pass --tls-dir with a directory that has the cluster's ca.crt", addr)
		}
	} else {
		r := greet(ctx, addr, nil, http2Greeting)
		if r.isHTTP2() {
			return mistake(ExitUnavailable, "%s does not use TLS: leave out --tls-dir, or pass --tls-dir ''", addr)
		}
	}
	r := greet(ctx, addr, cfg, kafkaGreeting)
	if r.isKafka() {
		return mistake(ExitUnavailable, "%s is a Kafka listener: %s", addr, needsGRPCPort)
	}
	return diagnosis{text: addr + " closes the connection: " + needsGRPCPort}
}

func isError[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
