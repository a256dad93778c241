package brokercmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestNoDiskReserve: 0 must not become the default, or a broker with a nearly full disk goes on refusing records.
func TestNoDiskReserve(t *testing.T) {
	o, fs := NewBrokerOptions(), pflag.NewFlagSet("broker", pflag.ContinueOnError)
	o.Register(fs)
	mustSucceed(t, fs.Parse([]string{"--id", "1", "--data-dir", t.TempDir(), "--advertise-host", "127.0.0.1",
		"--insecure", "--disk-reserve", "0"}))
	cfg, err := o.ToConfig()
	if err != nil || cfg.DiskReserve >= 0 {
		t.Errorf("the reserve is %d, where a negative one means none; %v", cfg.DiskReserve, err)
	}
}

// TestZeroIsNotTheDefault: the broker's configuration takes 0 for the default, which nobody means who writes 0.
func TestZeroIsNotTheDefault(t *testing.T) {
	for _, name := range strings.Fields(`replace-after compare-every scrub-bytes-per-second scrub-every metadata-heartbeat
		heartbeat append-timeout preferred-after hand-over tail-cache-bytes inflight-bytes max-message-bytes fetch-bytes
		compact-memory audit-log-bytes default-partitions offsets-partitions transaction-max-timeout
		transactional-id-expiration offsets-retention min-session-timeout request-bytes`) {
		o, fs := NewBrokerOptions(), pflag.NewFlagSet("broker", pflag.ContinueOnError)
		o.Register(fs)
		mustSucceed(t, fs.Parse([]string{"--id", "1", "--data-dir", "d", "--insecure", "--" + name, "0"}))
		if _, err := o.ToConfig(); cli.ExitCode(err) != cli.ExitUsage {
			t.Errorf("--%s 0: %v", name, err)
		}
	}
}

func TestTrustedProxies(t *testing.T) {
	for value, want := range map[string]string{
		"192.0.2.1,2001:db8::/32": "[192.0.2.1/32 2001:db8::/32]",
		"balancer":                "", "192.0.2.0/33": "", "::ffff:192.0.2.1": "",
	} {
		o, fs := NewBrokerOptions(), pflag.NewFlagSet("broker", pflag.ContinueOnError)
		o.Register(fs)
		mustSucceed(t, fs.Parse([]string{"--id", "1", "--data-dir", "d", "--insecure", "--trusted-proxies", value}))
		cfg, err := o.ToConfig()
		if (err != nil) != (want == "") || err == nil && fmt.Sprint(cfg.TrustedProxies) != want {
			t.Errorf("%s: got %v, %v", value, cfg.TrustedProxies, err)
		}
	}
}
