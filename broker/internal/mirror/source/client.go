// Package source connects to the source of a mirror, which is Flotilla or any other cluster with Kafka's protocol.
package source

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
)

const (
	dialTimeout = 5 * time.Second // includes the TLS handshake
	// requestTimeout is added to the time that a request allows the source. A full fetch must arrive within it.
	requestTimeout = 20 * time.Second
	retryTimeout   = 5 * time.Second
)

// Dialer opens a connection to a source broker. TLS is added on top.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// Client sends requests to a source cluster. It connects on first use, and must be closed.
type Client struct{ *kgo.Client }

// New returns a client. A nil dial uses TCP.
func New(cfg Config, dial Dialer) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	secure, _ := cfg.tls()
	mechanisms, _ := cfg.sasl()
	c, err := kgo.NewClient(kgo.SeedBrokers(cfg.Brokers...), kgo.ClientID(mirror.ClientID), kgo.SASL(mechanisms...),
		kgo.Dialer(connector(dial, secure)), kgo.DisableClientMetrics(), kgo.RequestTimeoutOverhead(requestTimeout),
		kgo.RetryTimeout(retryTimeout), kgo.RequestRetries(3))
	if err != nil {
		return nil, err
	}
	return &Client{c}, nil
}

// connector adds the timeout, and TLS unless secure is nil.
func connector(dial Dialer, secure *tls.Config) Dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil || secure == nil {
			return conn, err
		}
		cfg := secure.Clone()
		if cfg.ServerName == "" {
			cfg.ServerName, _, _ = net.SplitHostPort(address)
		}
		client := tls.Client(conn, cfg)
		if err := client.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return client, nil
	}
}

// Metadata describes the given topics, or all for nil. It uses no cache and creates no topic.
func (c *Client) Metadata(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	if topics != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	}
	for i, name := range topics {
		req.Topics[i].Topic = &name
	}
	return req.RequestWith(ctx, c)
}
