package e2e

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/secure"
)

func newKeyFile(t *testing.T) (path, id string) {
	path = filepath.Join(t.TempDir(), "secrets.key")
	return path, try(secure.GenerateSecretsKey(path)).must(t)
}

// awaitSealed waits until every broker has every secret under the cluster's key, and returns that key.
func (s *site) awaitSealed(notUnder string) string {
	s.t.Helper()
	s.until("the secrets are encrypted", func() bool {
		return !slices.ContainsFunc(s.Running(), func(id api.BrokerID) bool {
			state := inspect.Of(s.Broker(id)).Route.Metadata.Latest()
			return state.SecretsKey == notUnder ||
				slices.ContainsFunc(state.Secrets(), func(x metadata.Secret) bool { return x.KeyID != state.SecretsKey })
		})
	})
	return s.state().SecretsKey
}

func (s *site) awaitClusterWarnings(texts ...string) {
	s.t.Helper()
	s.Eventually("the cluster's warnings", func() error {
		status, err := s.b().Status(s.ctx)
		for _, text := range texts {
			if !strings.Contains(strings.Join(status.Warnings, "\n"), text) {
				return fmt.Errorf("%q lacks %q: %v", status.Warnings, text, err)
			}
		}
		return nil
	})
}

// gzipInJSON matches the metadata in the manifest of a backup.
var gzipInJSON = regexp.MustCompile(`H4sI[A-Za-z0-9+/]+=*`)

// contentsOf returns all files below a directory, and what they hold in compressed form.
func contentsOf(t *testing.T, dir string) (all []byte) {
	gunzip := func(data []byte) []byte {
		r, err := gzip.NewReader(bytes.NewReader(data))
		if err != nil {
			return nil
		}
		text, _ := io.ReadAll(r) // what follows the compressed data is an error
		return text
	}
	equal(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		data := bytes.TrimRight(try(os.ReadFile(path)).must(t), "\x00")
		if body := bytes.Index(data, []byte("\x1f\x8b\x08")); body >= 0 { // a manifest's body follows its header
			data = append(data, gunzip(data[body:])...)
		}
		all = append(all, data...)
		for _, match := range gzipInJSON.FindAll(data, -1) {
			decoded, _ := base64.StdEncoding.AppendDecode(nil, match)
			all = append(all, gunzip(decoded)...)
		}
		return nil
	}), nil)
	return all
}

func TestSecretsReachNeitherDisksNorBackups(t *testing.T) {
	stores := map[string]string{} // by data directory
	from, to, source := securedPair(t, func(cfg *broker.Config) {
		stores[cfg.DataDir] = t.TempDir()
		cfg.ObjectStore.URL = "file://" + stores[cfg.DataDir]
		cfg.SecretsKeyFile, _ = newKeyFile(t)
	})
	equal(t, from.awaitSealed("") != to.awaitSealed(""), true)
	const shopPassword = "the shop's password"
	logIn := func(m sasl.Mechanism) error {
		return to.kafka(kgo.DialTLSConfig(trusting(source)), kgo.SASL(m)).Ping(to.ctx)
	}
	byScram := scram.Auth{User: "shop", Pass: shopPassword}.AsSha256Mechanism()
	equal(t, from.admin(source).SetPassword(from.ctx, "shop", shopPassword), nil)
	request := mirror.CreateRequest{Name: link.Name, Source: source, Topics: ".*", Options: mirror.Options{Users: true}}
	try(to.b().CreateMirror(to.ctx, request)).must(t)
	to.until("the user is copied", func() bool { return to.state().Users["shop"] != nil })
	equal(t, logIn(byScram), nil)
	shop := try(inspect.Of(to.b()).Route.Metadata.OpenCredential("shop", api.ScramSHA256,
		to.state().Users["shop"].Credentials[api.ScramSHA256])).must(t)
	try(inspect.Of(to.b()).Backups.Create(to.ctx, backup.CreateOptions{})).must(t)

	// The reverse mirror takes over the decrypted password, and the old source encrypts it under its own key.
	try(to.promote(switchover)).must(t)
	from.until("the reverse link works", func() bool { return !from.status().LastSync.IsZero() })
	from.Stop(1)
	to.Stop(1)
	for _, dir := range []string{from.Node(1).Dir, to.Node(1).Dir, stores[to.Node(1).Dir]} {
		contents := contentsOf(t, dir)
		for text, want := range map[string]bool{"sealed_secrets": true, "sealed_server_key": true, source.Password: false,
			base64.StdEncoding.EncodeToString(shop.ServerKey): false} {
			if bytes.Contains(contents, []byte(text)) != want {
				t.Errorf("%s contains %q: %t", dir, text, !want)
			}
		}
	}

	// A restore without the key names what is lost, and a password is enough to repair it.
	equal(t, os.RemoveAll(to.Node(1).Dir), nil)
	to.Restart(1, func(cfg *broker.Config) { cfg.RestoreFrom, cfg.SecretsKeyFile = backup.Latest, "" })
	to.awaitClusterWarnings("is missing on broker 1", `mirror "dr"`, `user "shop"`)
	to.awaitWarning("cannot decrypt")
	equal(t, logIn(plain.Auth{User: "shop", Pass: shopPassword}.AsMechanism()), nil)
	equal(t, logIn(byScram) != nil, true)
	equal(t, to.admin(source).SetPassword(to.ctx, "shop", shopPassword), nil)
	equal(t, logIn(byScram), nil)
}

func TestSecretsMigrateAndRotate(t *testing.T) {
	from, _, source := securedPair(t)
	path, first := newKeyFile(t)
	to := start(t, 3, func(cfg *broker.Config) {
		if cfg.ID != 3 {
			cfg.SecretsKeyFile = path
		}
	})
	from.topic("orders", nil)
	try(to.b().CreateMirror(to.ctx, mirror.CreateRequest{Name: link.Name, Source: source, Topics: "orders"})).must(t)
	to.awaitClusterWarnings(`stored in clear, also in backups (mirror "dr")`, "no key from broker 3")
	equal(t, to.state().SecretsKey, "")

	to.Stop(3)
	to.Restart(3, func(cfg *broker.Config) { cfg.SecretsKeyFile = path })
	equal(t, to.awaitSealed(""), first)
	second := try(secure.RotateSecretsKey(path)).must(t)
	equal(t, to.awaitSealed(first), second)
	equal(t, to.state().Mirrors[link.Name].Source.Password, "")

	// A file that loses the key is refused. A restart with it stops the mirror, which goes on when the key is back.
	other, _ := newKeyFile(t)
	replace := func(data []byte) {
		equal(t, os.WriteFile(path+".new", data, 0o600), nil)
		equal(t, os.Rename(path+".new", path), nil)
	}
	newest, _, _ := bytes.Cut(try(os.ReadFile(path)).must(t), []byte("\n"))
	replace(try(os.ReadFile(other)).must(t))
	to.awaitClusterWarnings("broker 1 keeps its previous", "broker 2 keeps", "broker 3 keeps", "lacks key "+second)
	for _, id := range to.Running() {
		try(inspect.Of(to.Broker(id)).Route.Metadata.OpenSource(to.state().Mirrors[link.Name])).must(t)
		to.Stop(id)
		to.Restart(id, func(cfg *broker.Config) { cfg.SecretsKeyFile = path })
	}
	to.awaitClusterWarnings("secrets key " + second + " is missing on brokers 1, 2, 3")
	to.awaitWarning("cannot decrypt")
	producer := from.kafka(kgo.DialTLSConfig(trusting(source)),
		kgo.SASL(plain.Auth{User: source.User, Pass: source.Password}.AsMechanism()))
	equal(t, producer.ProduceSync(from.ctx, kgo.StringRecord("a")).FirstErr(), nil)
	replace(newest)
	to.awaitEnd("orders", 1)
}
