package migrate_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// secretsKeyFile writes the key of all fixtures, which must never change.
func secretsKeyFile(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "secrets.key")
	ok(t, os.WriteFile(path, []byte("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n"), 0o600))
	return path
}

// secretsWarnings are those of secrets that are in clear, corrupt, or under a key that the broker lacks.
func (s *session) secretsWarnings() string {
	all := try(s.admin.Status(s.ctx)).must(s).Warnings
	return strings.Join(slices.DeleteFunc(all, func(w string) bool { return !strings.Contains(w, "secrets") }), "\n")
}

// writeSecrets leaves a user and a paused mirror with a password. The mirror never contacts its source again.
func writeSecrets(s *session, name string) {
	tlsDir, _ := certificates(s.T)
	source := brokertest.Start(s.T, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.BootstrapPassword = tlsDir, password
	}})
	ca := try(os.ReadFile(filepath.Join(tlsDir, "ca.crt"))).must(s)
	try(s.admin.CreateMirror(s.ctx, client.MirrorSpec{Name: name, Topics: name, Source: client.MirrorSource{
		Brokers: []string{source.Broker(1).KafkaAddr()}, TLS: true, CA: string(ca), Mechanism: "SCRAM-SHA-256",
		User: "admin", Password: password}})).must(s)
	try(s.admin.PauseMirror(s.ctx, name)).must(s)
	ok(s, s.admin.SetPassword(s.ctx, name, password))
	s.eventually("the secrets are encrypted", func() bool { return s.secretsWarnings() == "" })
}

// checkSecrets relies on the status, for which the broker decrypts every secret.
func checkSecrets(s *session, name string) {
	m := try(s.admin.MirrorStatus(s.ctx, name)).must(s)[0]
	equal(s, "state of the mirror", m.State, "paused")
	equal(s, "warnings", s.secretsWarnings(), "")
}

// TestFixtureSecretsNeedTheirKey shows that checkSecrets does not pass for lack of encrypted secrets.
func TestFixtureSecretsNeedTheirKey(t *testing.T) {
	t.Parallel()
	for _, file := range try(filepath.Glob("testdata/*.zip")).must(t) {
		files, m := openFixture(t, file, "stopped")
		if m.Level < feature.Secrets {
			continue
		}
		s := connectTo(t, startWithStore(t, file, "stopped", func(cfg *broker.Config) {
			ok(t, os.CopyFS(cfg.DataDir, files))
			cfg.SecretsKeyFile = ""
		}))
		warnings := s.secretsWarnings()
		for _, want := range []string{"is missing on broker 1", `mirror "secrets-1"`, `user "secrets-1"`} {
			equal(t, fmt.Sprintf("%s: %q names %s", file, warnings, want), strings.Contains(warnings, want), true)
		}
	}
}
