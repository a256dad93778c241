// Package grpcdoor keeps the released names of the code that gRPC front ends share.
// The implementation is in broker/internal/server/grpcdoor.
package grpcdoor

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
)

// ClientIDHeader forwards to [grpcdoor.ClientIDHeader].
//
// Deprecated: run listeners through package broker.
const ClientIDHeader = grpcdoor.ClientIDHeader

// HeaderBytesMax forwards to [grpcdoor.HeaderBytesMax].
//
// Deprecated: run listeners through package broker.
const HeaderBytesMax = grpcdoor.HeaderBytesMax

// HealthService forwards to [grpcdoor.HealthService].
//
// Deprecated: run listeners through package broker.
const HealthService = grpcdoor.HealthService

// MaxElements forwards to [grpcdoor.MaxElements].
//
// Deprecated: run listeners through package broker.
const MaxElements = grpcdoor.MaxElements

// Door forwards to [grpcdoor.Door].
//
// Deprecated: run listeners through package broker.
type Door = grpcdoor.Door

// Holding forwards to [grpcdoor.Holding].
//
// Deprecated: run listeners through package broker.
type Holding = grpcdoor.Holding

// Unsent forwards to [grpcdoor.Unsent].
//
// Deprecated: run listeners through package broker.
type Unsent = grpcdoor.Unsent

// BrokerOf forwards to [grpcdoor.BrokerOf].
//
// Deprecated: run listeners through package broker.
func BrokerOf(ctx context.Context) api.Broker { return grpcdoor.BrokerOf(ctx) }

// ClientHost forwards to [grpcdoor.ClientHost].
//
// Deprecated: run listeners through package broker.
func ClientHost(ctx context.Context) string { return grpcdoor.ClientHost(ctx) }

// Codec forwards to [grpcdoor.Codec].
//
// Deprecated: run listeners through package broker.
func Codec(u *Unsent) encoding.CodecV2 { return grpcdoor.Codec(u) }

// Credentials forwards to [grpcdoor.Credentials].
//
// Deprecated: run listeners through package broker.
func Credentials() credentials.TransportCredentials { return grpcdoor.Credentials() }

// Unmarshal forwards to [grpcdoor.Unmarshal].
//
// Deprecated: run listeners through package broker.
func Unmarshal(b []byte, m proto.Message) error { return grpcdoor.Unmarshal(b, m) }

// NewUnsent forwards to [grpcdoor.NewUnsent].
//
// Deprecated: run listeners through package broker.
func NewUnsent(limit int64, stallAfter time.Duration, logger hclog.Logger) *Unsent {
	return grpcdoor.NewUnsent(limit, stallAfter, logger)
}
