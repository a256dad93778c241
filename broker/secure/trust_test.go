package secure

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestSessionEndsOnlyWhenItsCAIsRemoved(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := authority(t)
	ca, _, err := OpenAuthority(dir)
	must(err)
	longer := *ca.cert
	longer.NotAfter = longer.NotAfter.Add(lifetime)
	renewed, err := x509.CreateCertificate(rand.Reader, &longer, &longer, ca.key.Public(), ca.key)
	must(err)
	next := authority(t)
	other, err := os.ReadFile(filepath.Join(next, CAFile))
	must(err)

	i := open(t, filepath.Join(dir, "1"), Require)
	addr, met := listen(t, i)
	must(echo(tls.Client(dial(t, addr), clientConfig(t, filepath.Join(dir, "alice")))))
	session, err := api.SessionOf((<-met).nc)
	must(err)
	for _, block := range [][]byte{encodeCert(ca.cert.Raw)[:100], encodeCert(ca.cert.Raw[:100])} {
		must(os.WriteFile(filepath.Join(dir, "1", CAFile), slices.Concat(other, block), 0o600))
		if _, err := i.Reload(); !errors.Is(err, ErrFiles) {
			t.Errorf("a damaged bundle: %v", err)
		}
	}
	for _, step := range []struct {
		name string
		cas  []byte
		over bool
	}{
		{"another CA is added", append(encodeCert(ca.cert.Raw), other...), false},
		{"the CA is renewed with its key", encodeCert(renewed), false},
		{"the CA is removed", other, true},
	} {
		must(os.WriteFile(filepath.Join(dir, "1", CAFile), step.cas, 0o600))
		if step.over { // a broker keeps the CA of its own certificate
			for _, name := range []string{CertFile, KeyFile} {
				must(os.Rename(filepath.Join(next, "1", name), filepath.Join(dir, "1", name)))
			}
		}
		_, err := i.Reload()
		must(err)
		if session.Over() {
			t.Errorf("%s: the session is over after one read", step.name)
		}
		_, err = i.Reload()
		must(err)
		if session.Over() != step.over {
			t.Errorf("%s: the session is over: %t", step.name, !step.over)
		}
	}
}
