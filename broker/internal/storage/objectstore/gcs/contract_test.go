package gcs

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/gcs/gcstest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/storetest"
)

var (
	_ objectstore.Inspector    = (*Store)(nil)
	_ objectstore.Permissioner = (*Store)(nil)
)

func TestContract(t *testing.T) {
	server := gcstest.For(t)
	proxy := storetest.NewProxy(t, server.Endpoint, 1)
	s := open(t, remote.Options{Prefix: "a/b", Endpoint: proxy.Endpoint, CredentialsFile: server.CredentialsFile})
	storetest.Contract(t, s)

	const name = "odd/a+b%2F?c#d&e=f"
	want(t, s.Create(t.Context(), name, strings.NewReader("x"), 1), nil)
	if data, _, err := s.Load(t.Context(), name); string(data) != "x" {
		t.Errorf("%s has %q, %v", name, data, err)
	}
	// The ownership check makes up this version. As a number, it would mean that the object must not exist.
	for _, target := range []string{name, "absent"} {
		want(t, s.Replace(t.Context(), target, nil, objectstore.Version(strings.Repeat("0", 32))), objectstore.ErrConflict)
	}
	if v, err := s.Versioning(t.Context()); v != (objectstore.Versioning{Known: true}) {
		t.Errorf("versioning: %+v, %v", v, err)
	}
	storetest.UnderFaults(t, s, proxy.Injector)
}
