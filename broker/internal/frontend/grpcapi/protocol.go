package grpcapi

import (
	"fmt"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// DefaultPort is the default port of the listener.
const DefaultPort = 7070

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "grpc", Title: "gRPC", Listener: api.GRPCListener, Audience: server.Leaders,
	DefaultAddr: fmt.Sprintf(":%d", DefaultPort), AddrUsage: "listen address for gRPC clients",
	Flags: func(fs *pflag.FlagSet) {
		fs.String("advertise-grpc-addr", "", "advertised gRPC address; empty: --advertise-host with the listen port")
	},
	Start: func(front *server.Server, h server.Host) error {
		s := newServer(front, Options{
			MaxMessageBytes: h.MaxMessageBytes, MaxFetchBytes: h.FetchBytes, AppendTimeout: h.AppendTimeout,
			FetchInflightBytes: front.Plan.Reads,
		})
		s.caughtUp = h.CaughtUp
		return nil
	},
}
