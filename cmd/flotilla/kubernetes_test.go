package main

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// fakeAPIServer serves nodes, and writes its credentials to dir. The node "zoned" is in zone 007.
func fakeAPIServer(t *testing.T, dir string) (url string) {
	nodes := map[string]string{
		"zoned":     `{"metadata":{"labels":{"topology.kubernetes.io/zone":"007"}}}`,
		"plain":     `{"metadata":{}}`,
		"truncated": `{"metadata":`,
	}
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		node, ok := nodes[strings.TrimPrefix(r.URL.Path, "/api/v1/nodes/")]
		if !ok || r.Header.Get("Authorization") != "Bearer secret" {
			http.Error(w, `{"message":"cannot get nodes"}`, http.StatusForbidden)
			return
		}
		fmt.Fprint(w, node)
	}))
	t.Cleanup(s.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	write(t, filepath.Join(dir, "ca.crt"), string(ca))
	write(t, filepath.Join(dir, "token"), "secret\n")
	return s.URL
}

func TestSetRack(t *testing.T) {
	dir := t.TempDir()
	server, source := fakeAPIServer(t, dir), filepath.Join(dir, "source.json")
	write(t, source, `{"broker": {"id": 4}}`)
	for _, c := range []struct {
		node, rack, says string
		code             int
	}{
		{"zoned", "007", "", cli.ExitOK},
		{"plain", "", "has no label", cli.ExitOK},
		{"forbidden", "", "403 Forbidden: cannot get nodes", cli.ExitFailure},
		{"truncated", "", "unexpected EOF", cli.ExitFailure},
		{"", "", "--node", cli.ExitUsage},
	} {
		target := filepath.Join(t.TempDir(), "target.json")
		got := runCLI(t, "", "kubernetes", "set-rack", source, target, "--node", c.node, "--api-server", server,
			"--credentials", dir)
		if got.code != c.code || !strings.Contains(got.stderr, c.says) {
			t.Fatalf("node %q: %+v", c.node, got)
		}
		if c.code != cli.ExitOK {
			if _, err := os.Stat(target); err == nil {
				t.Errorf("node %q: the failed command wrote a file", c.node)
			}
			continue
		}
		expectFlags(t, settledCommand(t, []string{"broker", "--config", target}).Flags(),
			map[string]string{"id": "4", "rack": c.rack})
	}
}

func TestCheckScale(t *testing.T) {
	d := startDev(t, t.TempDir())
	expect := func(args string, code int, says string) {
		t.Helper()
		got := runCLI(t, "", append(strings.Fields(args), "--brokers", d.grpc)...)
		if got.code != code || !strings.Contains(got.stderr, says) {
			t.Fatalf("%s: %+v", args, got)
		}
	}
	const check = "kubernetes check-scale "
	expect(check+"--from 4 --to 3", cli.ExitRefused, "\n  flotilla cluster decommission 3 --wait")
	expect(check+"--from 6 --to 4", cli.ExitOK, "") // these brokers never joined
	expect(check+"--from 4", cli.ExitUsage, "--to")
	// Only a scale-down needs a working client.
	expect(check+"--from 3 --to 3 --tls-dir missing", cli.ExitOK, "")
	expect(check+"--from 6 --to 4 --tls-dir missing", cli.ExitUsage, "refusing to scale")
}
