package secure

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/preauth"
	"github.com/flotilla-log/flotilla/client"
)

const lifetime = time.Hour

// authority makes one with certificates for brokers 1 and 2 and the client alice.
func authority(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	ca, made, err := OpenAuthority(dir)
	if err != nil || !made {
		t.Fatalf("made %t: %v", made, err)
	}
	err = errors.Join(
		ca.IssueBroker(filepath.Join(dir, "1"), "1", []string{"10.0.0.1", "one.example"}, lifetime),
		ca.IssueBroker(filepath.Join(dir, "2"), "2", nil, lifetime),
		ca.IssueClient(filepath.Join(dir, "alice"), "alice", lifetime),
	)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func open(t *testing.T, dir string, mode Mode) *Identity {
	t.Helper()
	i, err := Open(dir, mode)
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// clientConfig is that of a client with the files in dir.
func clientConfig(t *testing.T, dir string) *tls.Config {
	t.Helper()
	cfg, err := client.LoadTLS(dir)
	if err != nil {
		t.Fatal(err)
	}
	cfg.ServerName = "127.0.0.1"
	return cfg
}

// meeting is an accepted connection and what the listener's side found out.
type meeting struct {
	nc  net.Conn
	who api.Principal
	err error
}

// listen echoes what comes, and tells of each connection once it has shaken hands.
func listen(t *testing.T, i *Identity) (addr string, met <-chan meeting) {
	t.Helper()
	return listenBy(t, func(l net.Listener) net.Listener { return i.Listener(l) })
}

func listenBy(t *testing.T, protect func(net.Listener) net.Listener) (addr string, met <-chan meeting) {
	t.Helper()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tcp.Close() })
	l := protect(tcp)
	meetings := make(chan meeting, 16)
	go func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer nc.Close()
				s, err := api.SessionOf(nc)
				meetings <- meeting{nc, s.Principal, err}
				_, _ = io.Copy(nc, nc)
			}()
		}
	}()
	return tcp.Addr().String(), meetings
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(30 * time.Second))
	return nc
}

// hail is longer than the header of a TLS record, so that a broker that expects one need not wait for more.
const hail = "ahoy there"

// echo sends something and wants it back.
func echo(nc net.Conn) error {
	if _, err := nc.Write([]byte(hail)); err != nil {
		return err
	}
	var b [len(hail)]byte
	if _, err := io.ReadFull(nc, b[:]); err != nil {
		return err
	}
	if string(b[:]) != hail {
		return errors.New("got back " + string(b[:]))
	}
	return nil
}

func TestWhoIsServed(t *testing.T) {
	dir, other := authority(t), authority(t)
	alice := func(change func(*tls.Config)) *tls.Config {
		cfg := clientConfig(t, filepath.Join(dir, "alice"))
		change(cfg)
		return cfg
	}
	stranger := clientConfig(t, filepath.Join(other, "alice"))
	stranger.RootCAs = alice(func(*tls.Config) {}).RootCAs
	for _, c := range []struct {
		name string
		mode Mode
		cfg  *tls.Config // nil: without TLS
		want string      // the principal; empty: refused
	}{
		{"with a certificate", Require, alice(func(*tls.Config) {}), "User:alice"},
		{"TLS 1.2", Require, alice(func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 }), "User:alice"},
		{"TLS 1.1", Require,
			alice(func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11 }), ""},
		{"without a certificate", Require, alice(func(c *tls.Config) { c.Certificates = nil }), ""},
		{"with the certificate of another authority", Require, stranger, ""},
		{"without TLS", Require, nil, ""},
		{"without TLS, prefer", Prefer, nil, "User:ANONYMOUS"},
		{"without TLS, allow", Allow, nil, "User:ANONYMOUS"},
		{"with a certificate, allow", Allow, alice(func(*tls.Config) {}), "User:alice"},
		{"without a certificate, allow", Allow, alice(func(c *tls.Config) { c.Certificates = nil }), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			addr, met := listen(t, open(t, filepath.Join(dir, "1"), c.mode))
			nc := dial(t, addr)
			if c.cfg != nil {
				nc = tls.Client(nc, c.cfg)
			}
			err := echo(nc)
			m := <-met
			switch {
			case c.want == "" && (err == nil || m.err == nil):
				t.Errorf("served: %v, %v", err, m.err)
			case c.want != "" && (err != nil || m.err != nil || m.who.String() != c.want):
				t.Errorf("it is %s to the broker; %v, %v", m.who, err, m.err)
			}
		})
	}
}

// Rules give clients other names, and keep out those that none matches.
func TestNamesByRules(t *testing.T) {
	dir := authority(t)
	i := open(t, filepath.Join(dir, "1"), Require)
	for rules, want := range map[string]string{
		"": "User:alice", "RULE:CN=(.*)/$1/U": "User:ALICE", "RULE:CN=bob/bob/": "",
		"RULE:CN=bob/bob/,DEFAULT": "User:CN=alice",
	} {
		names, err := ParseMapping(rules)
		if err != nil {
			t.Fatal(err)
		}
		addr, met := listenBy(t, func(l net.Listener) net.Listener { return i.LoginListener(l, names) })
		err = echo(tls.Client(dial(t, addr), clientConfig(t, filepath.Join(dir, "alice"))))
		if m := <-met; (err == nil) != (want != "") || err == nil && m.who.String() != want {
			t.Errorf("%s: %s, %v", rules, m.who, err)
		}
	}
}

// Whoever connects and says nothing is sent away.
func TestSilentHandshake(t *testing.T) {
	i := open(t, filepath.Join(authority(t), "1"), Require)
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		c := &Conn{Conn: ours, l: &listener{identity: i}}
		began := time.Now()
		if _, err := c.Session(); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != handshakeTimeout {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}

// pipes accepts connections that say nothing.
type pipes struct{ net.Listener }

func (pipes) Accept() (net.Conn, error) {
	ours, _ := net.Pipe()
	return ours, nil
}

func (pipes) Addr() net.Addr { return &net.TCPAddr{} }
func (pipes) Close() error   { return nil }

// Strangers cannot keep others out: where there are many, those who say nothing have to go soon.
func TestManyStrangers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := (&Identity{}).Listener(pipes{})
		defer l.Close()
		var conns []*Conn
		accept := func() *Conn {
			c, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, c.(*Conn))
			return c.(*Conn)
		}
		closed := func(c *Conn) bool {
			_ = c.Conn.SetReadDeadline(time.Now())
			_, err := c.Conn.Read(make([]byte, 1))
			return !errors.Is(err, os.ErrDeadlineExceeded)
		}
		count := func() (n int) {
			for _, c := range conns {
				if closed(c) {
					n++
				}
			}
			return n
		}
		known := accept()
		known.Known()
		began := time.Now()
		for range preauth.ConnsPerPort {
			accept()
		}
		if n := count(); n > 0 || time.Since(began) > 0 {
			t.Errorf("within the limit, %d are closed after %s", n, time.Since(began))
		}
		for range 10 {
			accept()
		}
		if n := count(); n != 10 || time.Since(began) != preauth.Grace {
			t.Errorf("beyond the limit, %d are closed after %s", n, time.Since(began))
		}
		accept()
		if n := count(); n != 11 || closed(known) || !closed(conns[1]) || closed(conns[len(conns)-1]) {
			t.Errorf("later, %d are closed; the first one: %t", n, closed(conns[1]))
		}
		for _, c := range conns {
			_ = c.Conn.Close()
			c.Known()
		}
		if n, _ := l.(*listener).pending.Usage(); n > 0 {
			t.Errorf("%d are remembered", n)
		}
	})
}

// Each broker makes sure that the other is the one that it says it is.
func TestImpostors(t *testing.T) {
	dir, other := authority(t), authority(t)
	one := open(t, filepath.Join(dir, "1"), Require)
	addr, met := listen(t, one)
	nameless := filepath.Join(dir, "nameless") // as cert-manager makes them
	ca, _, err := OpenAuthority(dir)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := template("", lifetime)
	if err != nil {
		t.Fatal(err)
	}
	cert.DNSNames = []string{BrokerName("2")}
	if err := ca.issue(nameless, cert, map[string][]byte{GossipFile: ca.gossip}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, dir string
		to, as    string // whom the dialler wants to reach, and who it says it is
		reaches   bool
		believed  bool
	}{
		{"broker 2 to broker 1", filepath.Join(dir, "2"), "1", "2", true, true},
		{"broker 2, whose certificate has no subject", nameless, "1", "2", true, true},
		{"broker 2 as broker 3", filepath.Join(dir, "2"), "1", "3", true, false},
		{"broker 2 looks for broker 3", filepath.Join(dir, "2"), "3", "2", false, false},
		{"a broker of another cluster", filepath.Join(other, "2"), "1", "2", false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := echo(open(t, c.dir, Require).Client(dial(t, addr), c.to))
			if (err == nil) != c.reaches {
				t.Errorf("reached: %v", err)
			}
			if m := <-met; m.err == nil {
				if err := one.Verify(m.nc, c.as); (err == nil) != c.believed || err != nil && !errors.Is(err, ErrImpostor) {
					t.Errorf("believed: %v", err)
				}
			} else if c.believed {
				t.Error(m.err)
			}
		})
	}
	t.Run("a client as a broker", func(t *testing.T) {
		if err := echo(tls.Client(dial(t, addr), clientConfig(t, filepath.Join(dir, "alice")))); err != nil {
			t.Fatal(err)
		}
		if err := one.Verify((<-met).nc, "2"); !errors.Is(err, ErrImpostor) {
			t.Error(err)
		}
	})
	t.Run("a connection that nobody protects", func(t *testing.T) {
		if err := one.Verify(dial(t, addr), "2"); !errors.Is(err, ErrImpostor) {
			t.Error(err)
		}
	})
}

// A cluster moves to another authority: first both are trusted, then certificates are replaced, then the old one
// goes. Connections stay.
func TestFilesAreReplaced(t *testing.T) {
	dir, next := authority(t), authority(t)
	files := filepath.Join(dir, "1")
	i := open(t, files, Require)
	addr, _ := listen(t, i)
	early := tls.Client(dial(t, addr), clientConfig(t, filepath.Join(dir, "alice")))
	if err := echo(early); err != nil {
		t.Fatal(err)
	}
	read := func(path ...string) []byte {
		b, err := os.ReadFile(filepath.Join(path...))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	write := func(name string, b []byte) {
		if err := os.WriteFile(filepath.Join(files, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	reload := func(changed, ok bool) {
		t.Helper()
		if got, err := i.Reload(); got != changed || (err == nil) != ok || err != nil && !errors.Is(err, ErrFiles) {
			t.Fatalf("changed %t, %v", got, err)
		}
	}
	serves := func(ca, who string, want bool) {
		t.Helper()
		cfg := clientConfig(t, filepath.Join(who, "alice"))
		cfg.RootCAs = x509.NewCertPool()
		cfg.RootCAs.AppendCertsFromPEM(read(ca, CAFile))
		if err := echo(tls.Client(dial(t, addr), cfg)); (err == nil) != want {
			t.Errorf("a client with the certificate of %s that trusts %s: %v", who, ca, err)
		}
	}
	reload(false, true)
	serves(dir, next, false)

	write(CAFile, append(read(dir, CAFile), read(next, CAFile)...))
	reload(true, true)
	serves(dir, dir, true)
	serves(dir, next, true)

	write(CertFile, read(next, "1", CertFile))
	reload(false, false) // the key is still the old one
	serves(dir, dir, true)
	write(KeyFile, read(next, "1", KeyFile))
	reload(true, true)
	serves(dir, next, false)
	serves(next, next, true)
	serves(next, dir, true)

	write(CAFile, read(next, CAFile))
	reload(true, true)
	serves(next, dir, false)
	serves(next, next, true)
	if err := echo(early); err != nil {
		t.Errorf("the connection from before: %v", err)
	}
}

func TestFilesThatCannotBeUsed(t *testing.T) {
	dir := authority(t)
	for _, c := range []struct{ file, content, says string }{
		{CAFile, "", "no certificate"},
		{CertFile, "nonsense", CertFile},
		{KeyFile, "nonsense", CertFile},
		{GossipFile, "", "no key"},
		{GossipFile, "c2VjcmV0\n", "line 1"},
		{GossipFile, "not base64: secret\n", "line 1"},
	} {
		files := t.TempDir()
		if err := os.CopyFS(files, os.DirFS(filepath.Join(dir, "1"))); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(files, c.file), []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Open(files, Require)
		if !errors.Is(err, ErrFiles) || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s with %q: %v", c.file, c.content, err)
		} else if strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), "c2VjcmV0") {
			t.Errorf("the error tells a secret: %v", err)
		}
	}
	if _, err := Open(filepath.Join(dir, "alice"), Require); !errors.Is(err, ErrFiles) ||
		!strings.Contains(err.Error(), "flotilla certs") {
		t.Errorf("a client's files for a broker: %v", err)
	}
}

// What was made once is never written over, and nobody else can read it.
func TestAuthorityKeepsItsFiles(t *testing.T) {
	dir := authority(t)
	before, err := os.ReadFile(filepath.Join(dir, caKeyFile))
	if err != nil {
		t.Fatal(err)
	}
	ca, made, err := OpenAuthority(dir)
	if err != nil || made {
		t.Fatalf("made %t: %v", made, err)
	}
	if err := ca.IssueBroker(filepath.Join(dir, "1"), "1", nil, lifetime); !errors.Is(err, ErrFiles) {
		t.Errorf("a certificate was written over: %v", err)
	}
	if err := os.Remove(filepath.Join(dir, CAFile)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := OpenAuthority(dir); !errors.Is(err, ErrFiles) {
		t.Errorf("an authority without its certificate: %v", err)
	}
	if after, err := os.ReadFile(filepath.Join(dir, caKeyFile)); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the key of the authority has changed: %v", err)
	}
	for _, name := range []string{caKeyFile, GossipFile, "1/" + KeyFile} {
		if s, err := os.Stat(filepath.Join(dir, name)); err != nil || s.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, s.Mode(), err)
		}
	}
}
