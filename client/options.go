package client

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// Option configures a Client.
type Option func(*config)

// logger is what the loggers of hclog and slog have in common.
type logger interface {
	Debug(msg string, args ...any)
	Info(msg string, args ...any)
	Warn(msg string, args ...any)
}

type config struct {
	clientID       string
	logger         logger
	hasLogger      bool                             // an option has set logger
	onWait         func(error)                      // nil: the logger
	tracing        *tracing                         // nil: none
	tls            credentials.TransportCredentials // nil: plain TCP
	tlsDir         string
	login          *login      // nil: none
	token          TokenSource // nil: none
	plaintextLogin bool
	dial           []grpc.DialOption
	requestTimeout time.Duration
	metadataMaxAge time.Duration
	// metadataMaxIdle: see WithMetadataMaxIdle
	metadataMaxIdle time.Duration
	backoffMin      time.Duration
	backoffMax      time.Duration
}

func defaultConfig() config {
	return config{
		clientID:        "flotilla-go",
		logger:          hclog.NewNullLogger(),
		requestTimeout:  30 * time.Second,
		metadataMaxAge:  time.Minute,
		metadataMaxIdle: 5 * time.Minute,
		backoffMin:      50 * time.Millisecond,
		backoffMax:      2 * time.Second,
	}
}

func (c *config) validate() error {
	if c.tlsDir != "" {
		if _, err := LoadTLS(c.tlsDir); err != nil {
			return fmt.Errorf("client: %w", err)
		}
	}
	switch {
	case c.login != nil && c.token != nil:
		return errors.New("client: use either a password or a token, not both")
	case (c.login != nil || c.token != nil) && c.tls == nil && !c.plaintextLogin:
		return errors.New("client: a password or token needs WithTLS or WithTLSDir: it would be sent in plain text, " +
			"which only WithPlaintextLogin allows")
	case c.login != nil && (c.login.name == "" || strings.Contains(c.login.name, ":")):
		return fmt.Errorf("client: invalid user name %q", c.login.name)
	case c.requestTimeout <= 0 || c.metadataMaxAge <= 0 || c.metadataMaxIdle <= 0:
		return fmt.Errorf("client: request timeout %v, metadata age %v and idle time %v must be above 0", c.requestTimeout,
			c.metadataMaxAge, c.metadataMaxIdle)
	case c.backoffMin <= 0 || c.backoffMax < c.backoffMin:
		return fmt.Errorf("client: retry backoff from %v to %v", c.backoffMin, c.backoffMax)
	}
	return nil
}

func (c *config) dialOptions() []grpc.DialOption {
	opts := append(defaultDialOptions(), grpc.WithPerRPCCredentials(caller{c.clientID}))
	if c.tls != nil {
		opts = append(opts, grpc.WithTransportCredentials(c.tls))
	}
	if c.login != nil {
		opts = append(opts, c.loginOption(*c.login))
	}
	if c.token != nil {
		opts = append(opts, c.loginOption(c.token))
	}
	if c.tracing != nil {
		opts = append(opts, grpc.WithChainUnaryInterceptor(c.tracing.call))
	}
	return append(opts, c.dial...)
}

func (c *config) loginOption(secret credentials.PerRPCCredentials) grpc.DialOption {
	if c.plaintextLogin && c.tls == nil {
		secret = plaintextLogin{secret}
	}
	return grpc.WithPerRPCCredentials(secret)
}

// WithClientID names the program to the brokers' operators. Default "flotilla-go".
func WithClientID(id string) Option { return func(c *config) { c.clientID = id } }

// WithLogger is WithSlog for a logger of hclog.
func WithLogger(l hclog.Logger) Option {
	return func(c *config) {
		if l != nil {
			c.logger, c.hasLogger = l, true
		}
	}
}

// WithSlog lets the client say what it does. Default: it is silent, except as WithOnWait describes.
func WithSlog(l *slog.Logger) Option {
	return func(c *config) {
		if l != nil {
			c.logger, c.hasLogger = l, true
		}
	}
}

// WithTLS encrypts connections. Default: plain TCP.
func WithTLS(t *tls.Config) Option {
	return func(c *config) {
		c.tls, c.tlsDir = newTLSCredentials(func() (*tls.Config, error) { return t, nil }), ""
	}
}

// WithTLSDir is WithTLS with the files in dir (see LoadTLS). Connections made after a change of the files use the new
// ones.
func WithTLSDir(dir string) Option {
	return func(c *config) {
		c.tls, c.tlsDir = newTLSCredentials(func() (*tls.Config, error) { return LoadTLS(dir) }), dir
	}
}

// WithUser logs in with a password, for clients without a certificate of their own. It needs TLS or
// WithPlaintextLogin.
func WithUser(name, password string) Option {
	return func(c *config) { c.login = &login{name, password} }
}

// WithToken logs in with a JSON web token, for clients without a certificate of their own. It needs TLS or
// WithPlaintextLogin.
func WithToken(source TokenSource) Option { return func(c *config) { c.token = source } }

// WithTokenFile is WithToken with the token in a file, which is read again for each call.
func WithTokenFile(path string) Option { return WithToken(tokenFile(path)) }

// WithPlaintextLogin lets a client without TLS send its password or token, which anyone on the network path can then
// read. It is for brokers with --plaintext-listeners grpc. A client with TLS ignores it, and never falls back.
func WithPlaintextLogin() Option { return func(c *config) { c.plaintextLogin = true } }

// WithDialOptions adds gRPC options; they go last, so they can override what the client sets. With any such option,
// workers use gRPC's standard codec, which takes more CPU time, so that interceptors see the messages of the schema.
func WithDialOptions(opts ...grpc.DialOption) Option {
	return func(c *config) { c.dial = append(c.dial, opts...) }
}

// WithRequestTimeout bounds how long one call may take in all, with retries on other brokers, where the context has no
// earlier deadline. Default 30 s.
func WithRequestTimeout(d time.Duration) Option { return func(c *config) { c.requestTimeout = d } }

// WithMetadataMaxAge is how often the topics in use are looked up again without a reason: it bounds how long a producer
// takes to notice new partitions. Default 1 min.
func WithMetadataMaxAge(d time.Duration) Option { return func(c *config) { c.metadataMaxAge = d } }

// WithMetadataMaxIdle is how long a topic that the client does not use any more is still looked up, as
// metadata.max.idle.ms has it in Kafka; at least three times what WithMetadataMaxAge says. Default 5 min.
func WithMetadataMaxIdle(d time.Duration) Option {
	return func(c *config) { c.metadataMaxIdle = d }
}

// idleTopics is after which time without use a topic is forgotten. Producers look at metadata when it is new, so at
// least once in metadataMaxAge while they are busy.
func (c *config) idleTopics() time.Duration { return max(c.metadataMaxIdle, 3*c.metadataMaxAge) }

// WithRetryBackoff sets the pause before a retry, which doubles from min to max and is jittered by half. Default 50 ms
// to 2 s.
func WithRetryBackoff(min, max time.Duration) Option {
	return func(c *config) { c.backoffMin, c.backoffMax = min, max }
}
