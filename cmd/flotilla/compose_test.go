package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/viper"

	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestComposeFiles reads docker-compose.yml and the example of a fourth broker together, as Docker does, and checks
// what a schema cannot: that the brokers know their variables, that all run one image, which is built once, and that
// the certificates are made where the brokers look for them.
func TestComposeFiles(t *testing.T) {
	v := viper.NewWithOptions(viper.KeyDelimiter("/"))
	for _, file := range []string{"../../docker-compose.yml", "../../scripts/deploy/compose/broker-4.yml"} {
		v.SetConfigFile(file)
		if err := v.MergeInConfig(); err != nil {
			t.Fatal(err)
		}
	}
	certs := t.TempDir()
	command := v.GetStringSlice("services/certs/command")
	for range 2 { // each 'up' runs it again
		if got := runCLI(t, "", append(command, "--dir", certs)...); got.code != cli.ExitOK {
			t.Fatalf("%q: %+v", command, got)
		}
	}
	builds, taken := 0, map[string]string{}
	for i := range 4 {
		name := fmt.Sprintf("broker-%d", i+1)
		at := func(key string) string { return "services/" + name + "/" + key }
		if v.IsSet(at("build")) {
			builds++
		}
		if image, pull := v.GetString(at("image")), v.GetString(at("pull_policy")); image != "flotilla:local" ||
			pull != "never" {
			t.Errorf("%s: image %q, pull_policy %q", name, image, pull)
		}
		t.Run(name, func(t *testing.T) {
			for variable, value := range v.GetStringMapString(at("environment")) {
				t.Setenv(strings.ToUpper(variable), value)
			}
			flags := settledCommand(t, []string{"broker"}).Flags()
			unique := append(v.GetStringSlice(at("ports")), v.GetStringSlice(at("volumes"))[0])
			for _, flag := range []string{"id", "advertise-host", "advertise-grpc-addr", "advertise-kafka-addr"} {
				unique = append(unique, flag+" "+flags.Lookup(flag).Value.String())
			}
			for _, x := range unique {
				if other := taken[x]; other != "" {
					t.Errorf("%s is that of %s, too", x, other)
				}
				taken[x] = name
			}
			for flag, want := range map[string]string{"tls-dir": "/etc/flotilla/" + name, "insecure": "false"} {
				if got := flags.Lookup(flag).Value.String(); got != want {
					t.Errorf("--%s is %q, want %q", flag, got, want)
				}
			}
			if _, err := secure.Open(filepath.Join(certs, name), secure.Require); err != nil {
				t.Error(err)
			}
			health := v.GetStringSlice(at("healthcheck/test"))
			if len(health) < 2 || health[1] != "/flotilla" {
				t.Fatalf("health check %q", health)
			}
			settledCommand(t, health[2:])
		})
	}
	if _, err := client.LoadTLS(filepath.Join(certs, "client-admin")); err != nil {
		t.Error(err)
	}
	if builds != 1 {
		t.Errorf("%d services build the image", builds)
	}
}
