package azure

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/azure/azuretest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/storetest"
)

func TestAzurite(t *testing.T) {
	server := azuretest.For(t)
	proxy := storetest.NewProxy(t, server.Endpoint, 1)
	cfg := Config{Account: azuretest.Account, Container: azuretest.Container,
		Options: remote.Options{Prefix: "a/b", Endpoint: proxy.Endpoint, CredentialsFile: server.CredentialsFile}}
	s := open(t, cfg)
	storetest.Contract(t, s)
	want(t, s.Replace(t.Context(), "conditions", []byte("x"), ""), nil)
	want(t, objectstore.CheckConditions(t.Context(), s, "conditions", []byte("x")), nil)
	t.Run("two writers do not mix their blocks", func(t *testing.T) { twoWriters(t, s) })
	t.Run("special characters", func(t *testing.T) {
		const name = "odd/a%2Fb+c?d#e&f=<g>"
		want(t, s.Replace(t.Context(), name, []byte("x"), ""), nil)
		if got := names(t, s, "odd/a%2Fb+"); got != name {
			t.Errorf("listed %q", got)
		}
	})
	t.Run("versioning", func(t *testing.T) {
		if v, err := s.Versioning(t.Context()); err != nil || v != (objectstore.Versioning{Known: true}) {
			t.Errorf("%+v, %v", v, err)
		}
	})
	t.Run("missing container", func(t *testing.T) {
		cfg := cfg
		cfg.Container = "missing"
		_, err := open(t, cfg).Stat(t.Context(), "x")
		if err == nil || errors.Is(err, objectstore.ErrNotFound) {
			t.Error(err)
		}
	})
	t.Run("SAS", func(t *testing.T) {
		cfg := cfg
		cfg.CredentialsFile = writeFile(t, "", "d3Jvbmc=")
		s := open(t, cfg)
		want(t, s.Replace(t.Context(), "sas", []byte("x"), ""), objectstore.ErrDenied)
		url, err := server.Client.GetSASURL(sas.ContainerPermissions{Read: true, Write: true, List: true},
			time.Now().Add(time.Hour), nil)
		want(t, err, nil)
		writeFile(t, cfg.CredentialsFile, url)
		want(t, s.Replace(t.Context(), "sas", []byte("x"), ""), nil)
		if got := names(t, s, "sas"); got != "sas" {
			t.Errorf("listed %q", got)
		}
		want(t, s.Delete(t.Context(), "sas"), objectstore.ErrDenied)
	})
	storetest.UnderFaults(t, s, proxy.Injector)
}

// hook is an empty reader that calls a function.
type hook func()

func (h hook) Read([]byte) (int, error) {
	h()
	return 0, io.EOF
}

// twoWriters runs a second writer after the first block of the first. The second fails before its commit, or commits.
func twoWriters(t *testing.T, s *Store) {
	const size = remote.PartBytes + 10
	first, second := strings.Repeat("1", size), strings.Repeat("2", size)
	for name, c := range map[string]struct {
		secondBody, stored  string
		firstErr, secondErr error
	}{
		"abandoned": {second[1:], first, nil, io.ErrUnexpectedEOF},
		"committed": {second, second, objectstore.ErrConflict, nil},
	} {
		body := io.MultiReader(strings.NewReader(first[:size-5]), hook(func() {
			want(t, s.Create(t.Context(), name, strings.NewReader(c.secondBody), size), c.secondErr)
		}), strings.NewReader(first[size-5:]))
		want(t, s.Create(t.Context(), name, body, size), c.firstErr)
		if data, _, err := s.Load(t.Context(), name); err != nil || !bytes.Equal(data, []byte(c.stored)) {
			t.Errorf("%s: the object is not that of the winner: %v", name, err)
		}
	}
}
