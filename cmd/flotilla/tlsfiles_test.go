package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// tlsSite is a secured cluster with the files of 'flotilla certs'. In commands, $ stands for their directory.
type tlsSite struct {
	*brokertest.Cluster
	t   *testing.T
	dir string
}

func startTLSSite(t *testing.T, brokers int) *tlsSite {
	s := &tlsSite{t: t, dir: t.TempDir()}
	s.expect("certs cluster --dir $ 127.0.0.1 127.0.0.1", cli.ExitOK, "wrote")
	s.Cluster = brokertest.Start(t, brokertest.Options{Brokers: brokers, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.MetricsAddr = filepath.Join(s.dir, fmt.Sprint("broker-", cfg.ID)), "127.0.0.1:0"
		cfg.BootstrapPassword, cfg.SuperUsers = "forgotten", nil
		for _, name := range []string{"admin", "broker-1", "broker-2"} {
			cfg.SuperUsers = append(cfg.SuperUsers, api.Principal{Type: api.UserPrincipal, Name: name})
		}
	}})
	return s
}

func (s *tlsSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *tlsSite) try(command, stdin string, code int, want string) error {
	args := strings.Fields(strings.ReplaceAll(command, "$", s.dir))
	if args[0] != "certs" {
		args = append(args, "--brokers", s.Broker(1).GRPCAddr())
	}
	got := runCLI(s.t, stdin, args...)
	if got.code != code || !strings.Contains(got.stdout+got.stderr, want) {
		return fmt.Errorf("%s: got %+v, want code %d and %q", command, got, code, want)
	}
	return nil
}

func (s *tlsSite) expect(command string, code int, want string) {
	s.t.Helper()
	s.must(s.try(command, "", code, want))
}

// join writes the contents of some files into another.
func (s *tlsSite) join(to string, from ...string) {
	var all []byte
	for _, name := range from {
		b, err := os.ReadFile(filepath.Join(s.dir, name))
		s.must(err)
		all = append(all, b...)
	}
	s.must(os.WriteFile(filepath.Join(s.dir, to), all, 0o600))
}

// await polls slowly, because the files are read only every few seconds.
func (s *tlsSite) await(command string, code int, want string) {
	s.t.Helper()
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	s.Eventually(want, func() error {
		<-tick.C
		return s.try(command, "", code, want)
	})
}

func (s *tlsSite) pageHas(id api.BrokerID, path string, want ...string) {
	s.t.Helper()
	cfg, err := client.LoadTLS(filepath.Join(s.dir, "client-admin"))
	s.must(err)
	web := http.Client{Transport: &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}}
	s.Eventually(path, func() error {
		resp, err := web.Get("https://" + s.Broker(id).MetricsAddr() + path)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		for _, text := range want {
			if !strings.Contains(string(page), text) {
				return fmt.Errorf("no %q in %.3000s", text, page)
			}
		}
		return err
	})
}

func TestStatusOfTLSFiles(t *testing.T) {
	t.Parallel()
	s := startTLSSite(t, 2)
	const check = "cluster status --check --tls-dir $/client-admin"
	install := func(from string) {
		s.join("broker-2/tls.crt", from+"/tls.crt")
		s.join("broker-2/tls.key", from+"/tls.key")
	}
	s.await(check, cli.ExitOK, "no problems")
	install("broker-1")
	s.await(check, cli.ExitUnhealthy, "not broker-2.flotilla.internal")
	s.pageHas(2, "/metrics", "flotilla_tls_refused_files 1", `flotilla_tls_certificate_renewal_due{role="broker"} 0`,
		`flotilla_tls_certificate_expiry_timestamp_seconds{role="issuer"}`)

	ca, _, err := secure.OpenAuthority(s.dir)
	s.must(err)
	s.must(ca.IssueBroker(filepath.Join(s.dir, "brief"), "2", nil, 15*time.Minute)) // it is backdated by an hour
	install("brief")
	s.must(os.WriteFile(filepath.Join(s.dir, "fragment"), []byte("\n-----END CERTIFICATE-----\n"), 0o600))
	s.join("broker-2/ca.crt", "fragment", "ca.crt")
	s.await(check, cli.ExitOK, "warning: broker 2 cannot use a part of ca.crt: line 2: the PEM block is incomplete")
	s.await(check, cli.ExitOK, "warning: broker 2: its certificate expires at")
	s.pageHas(2, "/metrics", "flotilla_tls_refused_files 0", `flotilla_tls_certificate_renewal_due{role="broker"} 1`)
	s.pageHas(1, "/", "broker 2: its certificate expires at")
}

// The steps are those of docs/operating/secrets.md.
func TestLostAdministratorPassword(t *testing.T) {
	t.Parallel()
	s := startTLSSite(t, 1)
	reset := func(certs, password string) {
		s.must(s.try("user set admin --tls-dir "+certs+"/client-admin", password+"\n", cli.ExitOK, "set the password"))
		s.must(os.WriteFile(filepath.Join(s.dir, "password"), []byte(password), 0o600))
		s.expect("user list --tls-dir $ --user admin --password-file $/password", cli.ExitOK, "admin")
	}
	s.must(os.RemoveAll(filepath.Join(s.dir, "client-admin")))
	s.expect("certs client admin --dir $", cli.ExitOK, "wrote")
	reset("$", "second")

	s.expect("certs client admin --dir $/new", cli.ExitOK, "created a certificate authority")
	s.join("broker-1/ca.crt", "ca.crt", "new/ca.crt")
	s.join("new/client-admin/ca.crt", "broker-1/ca.crt")
	s.await("user list --tls-dir $/new/client-admin", cli.ExitOK, "admin")
	reset("$/new", "third")
}

func TestCertsNamesTheSourceOfTheGossipKey(t *testing.T) {
	s := &tlsSite{t: t, dir: t.TempDir()}
	if got := runCLI(t, "", "certs", "cluster", "--dir", s.dir, "a", "b"); strings.Contains(got.stdout, "copied") {
		t.Errorf("a new key cannot be stale: %+v", got)
	}
	s.expect("certs broker 3 c --dir $", cli.ExitOK, "copied "+filepath.Join(s.dir, secure.GossipFile))
}
