package brokercmd

import (
	"runtime/debug"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker"
)

func TestMemoryLimitSetsBudgets(t *testing.T) {
	for args, want := range map[string][5]int64{ // MiB
		"0":                             {512, 128, 128, 32, 64},
		"64GiB":                         {512, 128, 128, 32, 64},
		"512MiB":                        {40, 8, 16, 2, 8},
		"64MiB":                         {40, 1, 2, 1, 1},
		"512MiB --request-bytes 512MiB": {512, 8, 16, 2, 8},
	} {
		o, fs := NewBrokerOptions(), pflag.NewFlagSet("", pflag.ContinueOnError)
		o.Register(fs)
		if err := fs.Parse(strings.Fields("--id 1 --data-dir d --insecure --advertise-host 127.0.0.1 " +
			"--bootstrap-expect 1 --memory-limit " + args)); err != nil {
			t.Fatal(err)
		}
		cfg, err := o.ToConfig()
		m := cfg.Memory
		got := [5]int64{m.RequestBytes >> 20, m.InflightBytes >> 20, m.TailCacheBytes >> 20, int64(m.FetchBytes) >> 20,
			cfg.Compaction.MemoryBytes >> 20}
		if err != nil || got != want {
			t.Errorf("%s: got %v, %v; want %v", args, got, err, want)
		}
	}
	for _, bad := range []string{"512", "-1GiB", "lots"} {
		if new(memoryLimit).Set(bad) == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func TestMemoryLimitYieldsToGOMEMLIMIT(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for env, want := range map[string]int64{"": 6 << 30, "7GiB": 7 << 30} {
		t.Setenv("GOMEMLIMIT", env)
		debug.SetMemoryLimit(7 << 30)
		(&memoryLimit{bytes: 8 << 30}).apply(hclog.NewNullLogger(), broker.MemoryLimits{})
		if got := debug.SetMemoryLimit(-1); got != want {
			t.Errorf("GOMEMLIMIT=%s: got %d, want %d", env, got, want)
		}
	}
}

func TestMemoryLimitBoundsGarbage(t *testing.T) {
	tuned := tuner{loaded: true, limit: 256 << 20}
	if tuned.tick(heapState{allocated: 1 << 30, live: 32 << 20}); tuned.percent != 200 {
		t.Errorf("the heap may grow by %d%%, want 200%%", tuned.percent)
	}
}
