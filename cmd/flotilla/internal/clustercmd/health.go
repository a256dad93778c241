package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/grpcapi"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type BrokerHealth struct {
	Broker string `json:"broker"`
	Status string `json:"status"`
	Error  string `json:"error,omitempty"`
	// Reason says what the broker waits for. Without --ready, it is set only while the broker's metadata is not
	// current, and so is id.
	Reason string `json:"reason,omitempty"`
	id     int32
	// disconnected says that the connection failed before the timeout.
	disconnected bool
	// silent says that neither an answer nor a refusal came before the timeout.
	silent bool
}

func (h BrokerHealth) failed() bool { return h.Status != healthpb.HealthCheckResponse_SERVING.String() }

// healthUnsupported is the status of a broker whose release cannot answer --ready.
const healthUnsupported = "UNSUPPORTED"

// handshakePatience is how long a broker may take to answer a new connection, unless --timeout is given. The kernel
// accepts the connections of a frozen broker, and gRPC by itself would wait 20 s.
const handshakePatience = 5 * time.Second

func HealthCommand(a *cli.App) *cobra.Command {
	var ready bool
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check the health of each broker in --brokers",
		Long: `Check each broker in --brokers with the standard gRPC health service. The exit code is 0 if all are
serving and 7 otherwise. Use it as a container health check; it needs no shell. A broker that does not
answer the connection within 5 s is unreachable, unless you pass another --timeout.

With --ready, a broker passes only once its replicas have caught up after its start, as for /readyz.
In a rolling restart, wait for that before you stop the next broker.`,
		Example: `  flotilla health
  flotilla health --brokers 10.0.0.1:7070,10.0.0.2:7070 --timeout 2s -o json
  flotilla health --brokers 10.0.0.1:7070 --ready --wait 10m`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if wait < 0 {
				return cli.UsageErrorf("--wait is %s: it must not be negative", wait)
			}
			service, condition := "", "serving"
			if ready {
				service, condition = grpcapi.ReadyService, "ready"
			}
			var opts []grpc.DialOption
			if !cmd.Flags().Changed("timeout") {
				opts = append(opts, grpc.WithConnectParams(
					grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: handshakePatience}))
			}
			return reportHealth(cmd.Context(), a, awaitHealth(cmd.Context(), a, service, wait, opts), condition)
		},
	}
	cmd.Flags().BoolVar(&ready, "ready", false, "also require that the broker's replicas have caught up")
	cmd.Flags().DurationVar(&wait, "wait", 0, "how long to repeat the check until all brokers pass; 0: check once")
	return cmd
}

// awaitHealth checks all brokers until they pass in the same round, or until waiting longer is of no use.
func awaitHealth(
	ctx context.Context, a *cli.App, service string, wait time.Duration, opts []grpc.DialOption,
) []BrokerHealth {
	unsupported := func(h BrokerHealth) bool { return h.Status == healthUnsupported }
	for end := time.Now().Add(wait); ; {
		all := make([]BrokerHealth, len(a.Brokers))
		var wg sync.WaitGroup
		for i, addr := range a.Brokers {
			wg.Go(func() { all[i] = askHealth(ctx, a, addr, service, opts...) })
		}
		wg.Wait()
		left := time.Until(end)
		if left <= 0 || !slices.ContainsFunc(all, BrokerHealth.failed) || slices.ContainsFunc(all, unsupported) {
			return all
		}
		select {
		case <-time.After(min(left, 250*time.Millisecond)):
		case <-ctx.Done():
			return all
		}
	}
}

func reportHealth(ctx context.Context, a *cli.App, all []BrokerHealth, condition string) error {
	for i, h := range all {
		if h.disconnected && ctx.Err() == nil {
			all[i].Error = cmp.Or(a.WhyUnreachable(ctx, h.Broker), h.Error)
		}
		if h.silent {
			all[i].Error = fmt.Sprintf("no answer within %s: the broker is frozen, overloaded or unreachable", a.Timeout)
		}
	}
	passed := len(slices.DeleteFunc(slices.Clone(all), BrokerHealth.failed))
	err := a.Emit(all, func(w io.Writer) {
		for _, h := range all {
			cli.Printf(w, "%s %s", h.Broker, h.Status)
			if why := h.Error + h.Reason; why != "" {
				cli.Printf(w, " (%s)", why)
			}
			fmt.Fprintln(w)
		}
	})
	if err == nil && passed < len(all) {
		err = cli.WithCode(cli.ExitUnhealthy,
			fmt.Errorf("%d of %s %s", passed, cli.Count(len(all), "broker"), condition))
	}
	return err
}

func askHealth(ctx context.Context, a *cli.App, addr, service string, opts ...grpc.DialOption) BrokerHealth {
	h := BrokerHealth{Broker: addr, Status: "UNREACHABLE"}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	creds := insecure.NewCredentials()
	if a.TLSDir != "" {
		cfg, err := client.LoadTLS(a.TLSDir)
		if err != nil {
			h.Error = err.Error()
			return h
		}
		creds = credentials.NewTLS(cfg)
	}
	opts = append([]grpc.DialOption{grpc.WithTransportCredentials(creds)}, opts...)
	conn, err := grpc.NewClient("passthrough:///"+addr, opts...)
	if err != nil {
		h.Error = err.Error()
		return h
	}
	defer func() { _ = conn.Close() }()
	var trailer metadata.MD
	resp, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: service},
		grpc.Trailer(&trailer))
	if service != "" && status.Code(err) == codes.NotFound {
		h.Status, h.Error = healthUnsupported, "the broker is too old for --ready: use 'flotilla cluster status --check'"
		return h
	}
	if err != nil {
		h.Error = err.Error()
		h.disconnected = status.Code(err) == codes.Unavailable
		h.silent = status.Code(err) == codes.DeadlineExceeded
		return h
	}
	h.Status = resp.GetStatus().String()
	if reasons := trailer.Get(grpcapi.NotReadyTrailer); len(reasons) > 0 {
		h.Reason = reasons[0]
	}
	if ids := trailer.Get(grpcapi.BrokerIDTrailer); len(ids) > 0 {
		if id, err := strconv.ParseInt(ids[0], 10, 32); err == nil {
			h.id = int32(id)
		}
	}
	return h
}
