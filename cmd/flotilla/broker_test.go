package main

import (
	"testing"

	"github.com/spf13/pflag"
)

// TestNoDiskReserve: 0 must not become the default, or a broker with a nearly full disk goes on refusing records.
func TestNoDiskReserve(t *testing.T) {
	o, fs := newBrokerOptions(), pflag.NewFlagSet("broker", pflag.ContinueOnError)
	o.register(fs)
	mustSucceed(t, fs.Parse([]string{"--id", "1", "--data-dir", t.TempDir(), "--advertise-host", "127.0.0.1",
		"--insecure", "--disk-reserve", "0"}))
	cfg, err := o.toConfig()
	if err != nil || cfg.DiskReserve >= 0 {
		t.Errorf("the reserve is %d, where a negative one means none; %v", cfg.DiskReserve, err)
	}
}
