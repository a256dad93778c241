package clustercmd

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

// frozenAddr returns an address at which only the kernel accepts connections, as for a stopped process.
func frozenAddr(t *testing.T) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	return ln.Addr().String()
}

func TestHealthNamesAFrozenBroker(t *testing.T) {
	t.Parallel()
	// The default timeout here is below the 20 s for which gRPC waits for a handshake. So the answer tells which limit
	// has ended the wait, and the test needs no clock.
	for args, want := range map[string]string{
		"":                "accepts connections but does not answer: the broker is frozen",
		"--timeout 100ms": "no answer within 100ms: the broker is frozen",
	} {
		var out strings.Builder
		a := &cli.App{Stdout: &out, Output: cli.OutputText, Brokers: []string{frozenAddr(t)}}
		cmd := HealthCommand(a)
		cmd.Flags().DurationVar(&a.Timeout, "timeout", 19*time.Second, "")
		cmd.SetArgs(strings.Fields(args))
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		err := cmd.ExecuteContext(t.Context())
		if cli.ExitCode(err) != cli.ExitUnhealthy || !strings.Contains(out.String(), want) {
			t.Errorf("health %s: %v, with the output %q, want %q", args, err, out.String(), want)
		}
	}
}

func TestStatusTellsFrozenFromDown(t *testing.T) {
	t.Parallel()
	s := &client.ClusterStatus{Brokers: []client.BrokerStatus{
		{ID: 1, State: client.BrokerAlive},
		{ID: 2, State: client.BrokerFailed, GRPCAddress: frozenAddr(t)},
		{ID: 3, State: client.BrokerFailed, GRPCAddress: ports.For(t)},
	}}
	view := ClusterToJSON(s)
	view.markSilent(askFailed(t.Context(), &cli.App{Timeout: time.Minute}, s))
	const want = "broker 3 is down: start it with its data directory; " +
		"broker 2 is frozen or unreachable: check its host, and resume or restart its process"
	if got := absentBrokers(view.Brokers); got != want {
		t.Errorf("got %q", got)
	}
}
