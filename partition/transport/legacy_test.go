package transport

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
)

// welcoming is a connection to a peer that sends this welcome.
func welcoming(w welcome) io.ReadWriter {
	return struct {
		io.Reader
		io.Writer
	}{bytes.NewReader(w.encode()), io.Discard}
}

func TestOnlyMigratedClustersRefuseVersion1(t *testing.T) {
	for _, migrated := range []bool{false, true} {
		tr := newFleet(t).start("2", func(c *Config) { c.Migrated = func() bool { return migrated } })
		w := tr.answerHello(hello{min: 1, max: 1, purpose: purposeData, from: "1", to: "2"}, nil)
		if w.refused != migrated || strings.Contains(w.text, "upgrade broker 1") != migrated {
			t.Errorf("migrated %t: accepting: %+v", migrated, w)
		}
		if _, err := tr.greet(welcoming(welcome{version: 1}), "1", purposeData); errors.Is(err, ErrRefused) != migrated {
			t.Errorf("migrated %t: dialling: %v", migrated, err)
		}
	}
}

func TestNeedsUpgrade(t *testing.T) {
	f := newFleet(t)
	f.start("2", func(c *Config) { c.ClusterID = func() string { return "a" } })
	for name, c := range map[string]struct {
		peer io.ReadWriter
		want bool
	}{
		"this release":    {f.rawConn(t, "2"), false},
		"first release":   {welcoming(welcome{refused: true, version: 1, cluster: "a"}), true},
		"another cluster": {welcoming(welcome{refused: true, version: 1, cluster: "b"}), false},
	} {
		if got, err := NeedsUpgrade(c.peer, "a", "1", "2"); got != c.want || err != nil {
			t.Errorf("%s: %t, %v", name, got, err)
		}
	}
}
