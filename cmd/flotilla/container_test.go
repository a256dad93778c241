package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/brokercmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const packagedConfig = "../../scripts/deploy/release/package/flotilla.yaml"

func TestContainerChoice(t *testing.T) {
	for _, c := range []struct{ variable, value, command, flag, want string }{
		{"FLOTILLA_BROKERS", "127.0.0.1:1", "dev", "advertise-host", "localhost"},
		{"FLOTILLA_DEV_ADVERTISE_HOST", "ci", "dev", "advertise-host", "ci"},
		{"FLOTILLA_DEV_SECURE", "true", "dev", "dir", "/data/flotilla-dev"},
		{"FLOTILLA_BROKER_ID", "2", "broker", "data-dir", "/data"},
		{"FLOTILLA_CONFIG", packagedConfig, "broker", "bootstrap-expect", "1"},
	} {
		env := map[string]string{brokercmd.EnvDataDir: "/data", c.variable: c.value}
		cmd, err := brokercmd.ContainerChoice(settledCommand(t, []string{"container"}), env)
		if err != nil || cmd.Name() != c.command {
			t.Fatalf("%s does not choose %s: %v", c.variable, c.command, err)
		}
		if got := cmd.Flags().Lookup(c.flag).Value.String(); got != c.want {
			t.Errorf("%s: --%s is %q, want %q", c.variable, c.flag, got, c.want)
		}
	}
}

func TestDevAddressesRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "partial", "7073=1")
	write(t, "range", "7073=1\n7083=65536")
	write(t, "large", strings.Repeat("\n", brokercmd.MaxPortMapBytes+1))
	for args, want := range map[string]string{
		"--listen-host here":               "not an IP address",
		"--listen-host ::":                 "requires --advertise-host",
		"--advertise-host localhost:9092":  "without a port",
		"--advertise-host 0.0.0.0":         "that clients connect to",
		"--port-map partial":               "also publish 7083 and 7093",
		"--port-map range":                 "line 2",
		"--port-map large":                 "larger than",
		"--port-map partial --port-base 0": "fixed ports",
	} {
		got := runCLI(t, "", strings.Fields("dev "+args)...)
		if got.code != cli.ExitUsage || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: %+v", args, got)
		}
	}
}

// The keys that the packaged configuration shows in comments must be valid, too.
func TestPackagedConfiguration(t *testing.T) {
	text, err := os.ReadFile(packagedConfig)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "all.yaml")
	write(t, file, regexp.MustCompile(`#(\w)`).ReplaceAllString(string(text), "$1"))
	if rack := settledCommand(t, []string{"broker", "--config", file}).Flags().Lookup("rack").Value; rack.String() != "a" {
		t.Errorf("rack %q", rack)
	}
}

func TestComposePublishesEveryProtocol(t *testing.T) {
	v := viper.New()
	for _, file := range []string{"../../docker-compose.yml", "../../scripts/deploy/compose/broker-4.yml"} {
		v.SetConfigFile(file)
		if err := v.MergeInConfig(); err != nil {
			t.Fatal(err)
		}
	}
	broker.ProtocolFlags().VisitAll(func(f *pflag.Flag) {
		if !strings.HasSuffix(f.Name, "-addr") || strings.HasPrefix(f.Name, "advertise-") {
			return
		}
		for _, n := range "1234" {
			service := "services.broker-" + string(n)
			addr := v.GetString(service + ".environment." + cli.EnvName("broker."+f.Name))
			if !cli.Contains(v.GetStringSlice(service+".ports"), "127.0.0.1"+addr+addr) {
				t.Errorf("%s does not publish --%s %q", service, f.Name, addr)
			}
		}
	})
}
