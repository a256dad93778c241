package pulsarhttp_test

import (
	"crypto/tls"
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

func TestPasswordAsToken(t *testing.T) {
	dir, setup := t.TempDir(), caller{T: t}
	ca, _, err := secure.OpenAuthority(dir)
	setup.must(err)
	dir = filepath.Join(dir, "1")
	setup.must(ca.IssueBroker(dir, "1", nil, time.Hour))
	root := start(t, 1, dir)
	root.tls, err = client.LoadTLS(dir)
	root.must(err)
	root.run(`PUT persistent/public/default/open -> 204
		PUT persistent/public/default/secret -> 204`)
	native, err := client.New([]string{root.cluster.Broker(1).GRPCAddr()}, client.WithTLSDir(dir))
	root.must(err)
	defer native.Close()
	root.must(native.Admin().SetPassword(t.Context(), "ada", "se:cret"))
	root.must(native.Admin().CreateACLs(t.Context(),
		client.ACL{Resource: "topic", Name: "open", Principal: "User:ada", Host: "*", Operation: "describe"}))
	with := func(token string) caller {
		return caller{T: t, cluster: root.cluster, tls: &tls.Config{RootCAs: root.tls.RootCAs}, token: token}
	}

	const lookup = "GET /lookup/v2/topic/persistent/public/default/"
	with("ada:se:cret").run(lookup + "open -> 200 pulsar+ssl://\n" + lookup + "secret -> 403")
	root.must(native.Admin().SetPassword(t.Context(), "ada", "changed"))
	with("ada:changed").run(lookup + "open -> 200")
	for _, token := range []string{"ada:se:cret", "ada:", "ada", ":changed", "broker-1:"} {
		with(token).run(lookup + "open -> 401")
	}
}
