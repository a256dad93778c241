package main

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/flotilla-log/flotilla/broker/grpcapi"
	"github.com/flotilla-log/flotilla/client"
)

type brokerHealth struct {
	Broker string `json:"broker"`
	Status string `json:"status"`
	Error  string `json:"error,omitempty"`
	// Reason and id are set only for a broker whose metadata is not current yet.
	Reason string `json:"reason,omitempty"`
	id     int32
}

func (a *app) healthCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "health",
		Short: "Check the health of each broker in --brokers",
		Long: `Check each broker in --brokers with the standard gRPC health service. The exit code is 0 if all are
serving and 7 otherwise. Use it as a container health check; it needs no shell.`,
		Example: "  flotilla health\n  flotilla health --brokers 10.0.0.1:7070,10.0.0.2:7070 --timeout 2s -o json",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.runHealth(cmd.Context())
		},
	}
}

func (a *app) runHealth(ctx context.Context) error {
	var all []brokerHealth
	serving := 0
	for _, addr := range a.brokers {
		h := a.askHealth(ctx, addr)
		if h.Status == healthpb.HealthCheckResponse_SERVING.String() {
			serving++
		}
		all = append(all, h)
	}
	err := a.emit(all, func(w io.Writer) {
		for _, h := range all {
			printf(w, "%s %s", h.Broker, h.Status)
			if why := h.Error + h.Reason; why != "" {
				printf(w, " (%s)", why)
			}
			fmt.Fprintln(w)
		}
	})
	if err == nil && serving < len(all) {
		err = withCode(exitUnhealthy, fmt.Errorf("%d of %d broker(s) serving", serving, len(all)))
	}
	return err
}

func (a *app) askHealth(ctx context.Context, addr string) brokerHealth {
	h := brokerHealth{Broker: addr, Status: "UNREACHABLE"}
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	creds := insecure.NewCredentials()
	if a.tlsDir != "" {
		cfg, err := client.LoadTLS(a.tlsDir)
		if err != nil {
			h.Error = err.Error()
			return h
		}
		creds = credentials.NewTLS(cfg)
	}
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(creds))
	if err != nil {
		h.Error = err.Error()
		return h
	}
	defer func() { _ = conn.Close() }()
	var trailer metadata.MD
	resp, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}, grpc.Trailer(&trailer))
	if err != nil {
		h.Error = err.Error()
		return h
	}
	h.Status = resp.GetStatus().String()
	ids, reasons := trailer.Get(grpcapi.BrokerIDTrailer), trailer.Get(grpcapi.NotReadyTrailer)
	if len(ids) > 0 && len(reasons) > 0 {
		if id, err := strconv.ParseInt(ids[0], 10, 32); err == nil {
			h.id, h.Reason = int32(id), reasons[0]
		}
	}
	return h
}
