package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// session is one client with one connection. It does not use the client libraries, which back off under overload.
type session struct {
	*rig
	broker    int
	partition int32
	offset    int64
	stalls    bool

	grpc  *grpc.ClientConn
	http  *http.Transport
	kafka net.Conn
}

func (s *session) close() {
	if s.grpc != nil {
		_ = s.grpc.Close()
	}
	if s.http != nil {
		s.http.CloseIdleConnections()
	}
	if s.kafka != nil {
		_ = s.kafka.Close()
	}
	s.grpc, s.http, s.kafka = nil, nil, nil
}

func (s *session) nextBroker() {
	s.close()
	s.broker = (s.broker + 1) % brokers
	time.Sleep(100 * time.Millisecond)
}

// dial returns a connection that ends with ctx.
func (s *session) dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	if s.stalls {
		return &stalling{Conn: c, end: ctx.Done()}, nil
	}
	return c, nil
}

// stalling stops reading within its first large response.
type stalling struct {
	net.Conn
	end  <-chan struct{}
	read int
}

func (c *stalling) Read(b []byte) (int, error) {
	if c.read > 32<<10 {
		<-c.end
	}
	n, err := c.Conn.Read(b[:min(len(b), 4<<10)])
	c.read += n
	return n, err
}

func (s *session) channel(ctx context.Context, addrs []string) *grpc.ClientConn {
	if s.grpc == nil {
		var err error
		s.grpc, err = grpc.NewClient("passthrough:///"+addrs[s.broker],
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)),
			grpc.WithContextDialer(func(_ context.Context, addr string) (net.Conn, error) { return s.dial(ctx, addr) }))
		if err != nil {
			panic(err) // the options are constant
		}
	}
	return s.grpc
}

func (s *session) log(ctx context.Context) pb.LogClient {
	return pb.NewLogClient(s.channel(ctx, s.cluster.Addrs()))
}

// request sends the concatenation of body over HTTP, and returns the size of the response.
func (s *session) request(ctx context.Context, method, url string, header http.Header, body ...string) (int, error) {
	if s.http == nil {
		s.http = &http.Transport{
			DialContext: func(_ context.Context, _, addr string) (net.Conn, error) { return s.dial(ctx, addr) },
		}
	}
	var parts []io.Reader
	var size int64
	for _, part := range body {
		parts, size = append(parts, strings.NewReader(part)), size+int64(len(part))
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+url, io.MultiReader(parts...))
	if err != nil {
		return 0, err
	}
	req.Header, req.ContentLength = header, size
	resp, err := s.http.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode >= http.StatusBadRequest {
		text, _ := io.ReadAll(resp.Body)
		return 0, fmt.Errorf("%s: %q", resp.Status, text)
	}
	n, err := io.Copy(io.Discard, resp.Body)
	return int(n), err
}

// askKafka sends a request of a version that is not flexible.
func (s *session) askKafka(ctx context.Context, req kmsg.Request) (_ kmsg.Response, err error) {
	if s.kafka == nil {
		if s.kafka, err = s.dial(ctx, s.cluster.KafkaAddrs()[s.broker]); err != nil {
			return nil, err
		}
	}
	if _, err := s.kafka.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		return nil, err
	}
	var head [8]byte // size and correlation ID
	if _, err := io.ReadFull(s.kafka, head[:]); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(s.kafka, body); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(body)
}
