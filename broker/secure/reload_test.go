package secure

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const day = 24 * time.Hour

// signed is a certificate with its key.
type signed struct {
	*x509.Certificate
	key *ecdsa.PrivateKey
}

type (
	certOption func(*signed)
	contents   map[string]string // by file
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sign makes a certificate for broker 1 that lasts a year. Without a parent, it is self-signed.
func sign(t *testing.T, parent *signed, options ...certOption) *signed {
	t.Helper()
	cert, err := template("broker-1", 365*day)
	noError(t, err)
	cert.DNSNames = []string{BrokerName("1"), "one.example"}
	s := &signed{Certificate: cert}
	s.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	noError(t, err)
	for _, option := range options {
		option(s)
	}
	if parent == nil {
		parent = s
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, parent.Certificate, s.key.Public(), parent.key)
	noError(t, err)
	s.Certificate, err = x509.ParseCertificate(der)
	noError(t, err)
	return s
}

func asCA(s *signed) {
	s.Subject.CommonName, s.DNSNames = "CA", nil
	s.IsCA, s.BasicConstraintsValid, s.KeyUsage = true, true, x509.KeyUsageCertSign
	valid(-1000*day, 1000*day)(s)
}

func valid(from, to time.Duration) certOption {
	return func(s *signed) { s.NotBefore, s.NotAfter = time.Now().Add(from), time.Now().Add(to) }
}

func named(names ...string) certOption         { return func(s *signed) { s.DNSNames = names } }
func usedFor(u ...x509.ExtKeyUsage) certOption { return func(s *signed) { s.ExtKeyUsage = u } }
func withKey(key *ecdsa.PrivateKey) certOption { return func(s *signed) { s.key = key } }

func bundleOf(certs ...*signed) contents {
	var text []byte
	for _, c := range certs {
		text = append(text, encodeCert(c.Raw)...)
	}
	return contents{CAFile: string(text)}
}

func pairOf(t *testing.T, chain ...*signed) contents {
	key, err := encodeKey(chain[0].key)
	noError(t, err)
	return contents{CertFile: bundleOf(chain...)[CAFile], KeyFile: string(key)}
}

func gossipOf(keys ...byte) contents {
	var lines []string
	for _, k := range keys {
		lines = append(lines, base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{k}, gossipKeyLen)))
	}
	return contents{GossipFile: strings.Join(lines, "\n")}
}

func (c contents) and(more ...contents) contents {
	all := maps.Clone(c)
	for _, m := range more {
		maps.Copy(all, m)
	}
	return all
}

func (c contents) writeTo(t *testing.T, dir string) string {
	for name, text := range c {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func (c contents) open(t *testing.T) *Identity {
	return open(t, gossipOf(1).and(c).writeTo(t, t.TempDir()), Require)
}

var brokerOne = Needs{Broker: "1", Hosts: []string{"one.example"}, Gossips: true}

func (c contents) reload(t *testing.T, i *Identity) error {
	c.writeTo(t, i.dir)
	_, err := i.ReloadFor(brokerOne)
	return err
}

func (c contents) mustBeUsedBy(t *testing.T, i *Identity) {
	t.Helper()
	got, want := i.current.Load(), c.open(t).current.Load()
	if !got.sameTLS(want) || !slices.EqualFunc(got.gossip, want.gossip, bytes.Equal) {
		t.Errorf("other files are in use; refused: %v", i.Refused())
	}
}

func TestReloadRefusesUnusableFiles(t *testing.T) {
	ca, other := sign(t, nil, asCA), sign(t, nil, asCA)
	old := bundleOf(ca).and(pairOf(t, sign(t, ca)), gossipOf(1))
	under := func(option certOption) contents {
		intermediate := sign(t, ca, asCA, option)
		return pairOf(t, sign(t, intermediate), intermediate)
	}
	short, err := ecdsa.GenerateKey(elliptic.P224(), rand.Reader)
	noError(t, err)
	for name, c := range map[string]struct {
		files contents
		says  string
	}{
		"expired":              {pairOf(t, sign(t, ca, valid(-day, -time.Minute))), "expired at"},
		"not yet valid":        {pairOf(t, sign(t, ca, valid(day, 2*day))), "not valid before"},
		"foreign":              {pairOf(t, sign(t, other)), "unknown authority"},
		"another broker":       {pairOf(t, sign(t, ca, named(BrokerName("2"), "one.example"))), BrokerName("1")},
		"another host":         {pairOf(t, sign(t, ca, named(BrokerName("1")))), "host: one.example"},
		"server only":          {pairOf(t, sign(t, ca, usedFor(x509.ExtKeyUsageServerAuth))), "client usage"},
		"client only":          {pairOf(t, sign(t, ca, usedFor(x509.ExtKeyUsageClientAuth))), "server usage"},
		"short key":            {pairOf(t, sign(t, ca, withKey(short))), "too short"},
		"no intermediate":      {pairOf(t, sign(t, sign(t, ca, asCA))), "unknown authority"},
		"expired intermediate": {under(valid(-day, -time.Minute)), "expired at"},
		"server intermediate":  {under(usedFor(x509.ExtKeyUsageServerAuth)), "client usage"},
		"foreign CA":           {bundleOf(other), "own certificate"},
		"expired CA":           {bundleOf(sign(t, nil, asCA, withKey(ca.key), valid(-day, -time.Minute))), "expired at"},
		"stale gossip key":     {gossipOf(2), GossipFile},
		"another cluster":      {bundleOf(other).and(pairOf(t, sign(t, other)), gossipOf(2)), "another cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			i := old.open(t)
			err := c.files.reload(t, i)
			if !errors.Is(err, ErrFiles) || !strings.Contains(fmt.Sprint(i.Refused()), c.says) {
				t.Errorf("want %q: %v", c.says, err)
			}
			old.mustBeUsedBy(t, i)
			open(t, i.dir, Require) // a start checks only the format
			noError(t, old.reload(t, i))
			noError(t, errors.Join(i.Refused()...))
		})
	}
}

func orders(names []string) (all [][]string) {
	if len(names) == 1 {
		return [][]string{names}
	}
	for n, last := range names {
		for _, rest := range orders(slices.Delete(slices.Clone(names), n, n+1)) {
			all = append(all, append(rest, last))
		}
	}
	return all
}

func TestReloadTakesRotationsInAnyOrder(t *testing.T) {
	ca, next := sign(t, nil, asCA), sign(t, nil, asCA)
	intermediate := sign(t, ca, asCA)
	old := bundleOf(ca).and(pairOf(t, sign(t, ca)))
	for name, steps := range map[string][]contents{
		"certificate":         {pairOf(t, sign(t, ca))},
		"wildcard":            {pairOf(t, sign(t, ca, named("*.flotilla.internal", "*.example")))},
		"intermediate":        {pairOf(t, sign(t, intermediate), intermediate), bundleOf(intermediate)},
		"CA":                  {bundleOf(ca, next), pairOf(t, sign(t, next)), bundleOf(next)},
		"CA with its key":     {bundleOf(sign(t, nil, asCA, withKey(ca.key)))},
		"gossip key":          {gossipOf(1, 2), gossipOf(2, 1), gossipOf(2)},
		"gossip step skipped": {gossipOf(2, 1), gossipOf(2)},
		"all at once":         {bundleOf(next).and(pairOf(t, sign(t, next)), gossipOf(1, 2))},
	} {
		t.Run(name, func(t *testing.T) {
			before := old
			for _, step := range steps {
				for _, order := range orders(slices.Sorted(maps.Keys(step))) {
					i := before.open(t)
					var err error
					for _, file := range order {
						err = contents{file: step[file]}.reload(t, i)
						noError(t, i.Check(brokerOne))
					}
					noError(t, err)
					before.and(step).mustBeUsedBy(t, i)
				}
				before = before.and(step)
			}
		})
	}
}

func TestReloadFollowsAKubernetesSecret(t *testing.T) {
	dir := t.TempDir()
	mount := func() contents {
		ca := sign(t, nil, asCA)
		files := bundleOf(ca).and(pairOf(t, sign(t, ca)), gossipOf(1))
		noError(t, os.Symlink(files.writeTo(t, t.TempDir()), filepath.Join(dir, "..data_tmp")))
		noError(t, os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
		return files
	}
	for name := range mount() {
		noError(t, os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
	}
	i := open(t, dir, Require)
	next := mount()
	noError(t, contents{}.reload(t, i))
	next.mustBeUsedBy(t, i)
}

func TestReloadRetriesACertificateUntilItIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := sign(t, nil, asCA)
		i, early := bundleOf(ca).and(pairOf(t, sign(t, ca))).open(t), pairOf(t, sign(t, ca, valid(3*time.Second, day)))
		if err := early.reload(t, i); err == nil {
			t.Error("the certificate was taken too early")
		}
		time.Sleep(5 * time.Second)
		noError(t, contents{}.reload(t, i))
		bundleOf(ca).and(early).mustBeUsedBy(t, i)
	})
}

func TestReloadReplacesFlawedFiles(t *testing.T) {
	ca, public, past := sign(t, nil, asCA), sign(t, nil, asCA), valid(-day, -time.Minute)
	expiredCA := sign(t, nil, asCA, past)
	forSingleBroker := func() contents {
		return pairOf(t, sign(t, public, named("one.example"), usedFor(x509.ExtKeyUsageServerAuth)))
	}
	for _, c := range []struct{ old, next contents }{
		{bundleOf(ca).and(pairOf(t, sign(t, ca, past))), pairOf(t, sign(t, ca))},
		{bundleOf(ca, public).and(pairOf(t, sign(t, ca, past))), bundleOf(ca)},
		{bundleOf(expiredCA).and(pairOf(t, sign(t, expiredCA))), bundleOf(ca).and(pairOf(t, sign(t, ca)))},
		{bundleOf(ca).and(forSingleBroker()), forSingleBroker()},
	} {
		i := c.old.open(t)
		if i.Check(brokerOne) == nil {
			t.Error("the flaw is not found")
		}
		noError(t, c.next.reload(t, i))
		c.old.and(c.next).mustBeUsedBy(t, i)

		gossipOf(2).writeTo(t, i.dir) // a broker that reaches no other may have started with a stale key
		_, err := i.ReloadFor(Needs{})
		noError(t, err)
		c.old.and(c.next, gossipOf(2)).mustBeUsedBy(t, i)
	}
}

func TestReloadTakesAFlawedCertificateOnceTheOneInUseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := sign(t, nil, asCA)
		flaws := []certOption{named(BrokerName("1")), named("one.example"), usedFor(x509.ExtKeyUsageServerAuth)}
		for _, flaw := range flaws {
			for _, hours := range []struct{ leaf, issuer time.Duration }{{1, 9}, {9, 1}} {
				issuer := sign(t, ca, asCA, valid(-day, hours.issuer*time.Hour))
				ending := pairOf(t, sign(t, issuer, valid(-day, hours.leaf*time.Hour)), issuer)
				old, next := bundleOf(ca).and(ending), pairOf(t, sign(t, ca, flaw))
				i := old.open(t)
				if err := next.reload(t, i); err == nil {
					t.Error("a working certificate was given up")
				}
				time.Sleep(2 * time.Hour)
				noError(t, contents{}.reload(t, i))
				old.and(next).mustBeUsedBy(t, i)
			}
		}
	})
}

func TestReloadTakesOnlyTheGoodFileAfterAnExpiry(t *testing.T) {
	ca := sign(t, nil, asCA)
	i, renewed := bundleOf(ca).and(pairOf(t, sign(t, ca, valid(-day, -time.Minute)))).open(t), pairOf(t, sign(t, ca))
	if err := bundleOf(sign(t, nil, asCA)).and(renewed).reload(t, i); err == nil {
		t.Error("the foreign CA is not refused")
	}
	bundleOf(ca).and(renewed).mustBeUsedBy(t, i)
}

func TestSingleBrokerNeedsNoCertificateForPeers(t *testing.T) {
	ca := sign(t, nil, asCA)
	i := bundleOf(ca).and(pairOf(t, sign(t, ca))).open(t)
	next := pairOf(t, sign(t, ca, named("one.example"), usedFor(x509.ExtKeyUsageServerAuth)))
	next.writeTo(t, i.dir)
	_, err := i.ReloadFor(Needs{Broker: "1", Hosts: brokerOne.Hosts, Alone: true})
	noError(t, err)
	bundleOf(ca).and(next).mustBeUsedBy(t, i)
}

func TestUnusableBlockDoesNotKeepARemovedCA(t *testing.T) {
	ca, leaving := sign(t, nil, asCA), sign(t, nil, asCA)
	own, removed := bundleOf(ca)[CAFile], bundleOf(leaving)[CAFile]
	unparsable, cutOff := string(encodeCert([]byte{0x30, 3, 2, 1, 0})), removed[:100]
	lineMissing := string(encodeCert(leaving.Raw[:len(leaving.Raw)-48]))
	for name, c := range map[string]struct {
		old, next string
		refused   bool
	}{
		"the block stays":          {old: own + unparsable + removed, next: own + unparsable},
		"the block is new":         {old: own + removed, next: own + unparsable},
		"the CA is commented out":  {old: own + removed, next: own + "#" + strings.ReplaceAll(removed, "\n", "\n#")},
		"the CA is partly deleted": {old: removed + own, next: cutOff + "\n" + own, refused: true},
		"a line is missing":        {old: own + removed, next: own + lineMissing, refused: true},
		"the last line is cut":     {old: own + removed, next: own + removed[:len(removed)-8], refused: true},
		"both files are cut off":   {old: own + removed + cutOff, next: own + cutOff},
		"beside an old corrupt one": {old: own + cutOff + "\n" + removed, next: own + cutOff + "\n" + lineMissing,
			refused: true},
		"a fingerprint is new":     {old: own + unparsable + removed, next: own + unparsable + strings.Repeat("0f", 32)},
		"the first line is lost":   {old: own + removed, next: own + removed[28:], refused: true},
		"the file is half-written": {old: own + removed, next: own + cutOff, refused: true},
	} {
		i := contents{CAFile: c.old}.and(pairOf(t, sign(t, ca))).open(t)
		err := contents{CAFile: c.next}.reload(t, i)
		trusted := slices.ContainsFunc(i.current.Load().authorities(), leaving.Equal)
		if trusted != c.refused || (err != nil) != c.refused {
			t.Errorf("%s: the CA is trusted: %t, after %v", name, trusted, err)
		}
		if !c.refused && i.IgnoredCAs() != 1 {
			t.Errorf("%s: %d CAs are ignored, want 1", name, i.IgnoredCAs())
		}
	}
}

func TestPastedFilesAreUsedAndUnusedPartsAreNamed(t *testing.T) {
	ca, clients := sign(t, nil, asCA), sign(t, nil, asCA)
	own, pasted, pair := bundleOf(ca)[CAFile], bundleOf(clients)[CAFile], pairOf(t, sign(t, ca))
	i := bundleOf(ca, clients).and(pair).open(t)
	indent := func(text string) string { return "\ufeff  " + strings.ReplaceAll(text, "\n", "\r\n  ") }
	files := contents{CAFile: "#" + pasted + own + indent(pasted), KeyFile: indent(pair[KeyFile]),
		CertFile: pasted[28:] + indent(pair[CertFile])}
	noError(t, files.reload(t, i))
	for _, i := range []*Identity{i, files.open(t)} {
		if got := i.current.Load().authorities(); len(got) != 2 || !got[1].Equal(clients.Certificate) {
			t.Errorf("%d CAs are trusted", len(got))
		}
		for _, file := range []string{CAFile, CertFile} {
			if got := i.Unused(file); len(got) != 1 || !strings.HasPrefix(got[0].Error(), "line 1: ") {
				t.Errorf("unused in %s: %v", file, got)
			}
		}
	}
	noError(t, bundleOf(ca, clients).and(pair).reload(t, i))
	if got := slices.Concat(i.Unused(CAFile), i.Unused(CertFile)); got != nil {
		t.Errorf("after the correction: %v", got)
	}
}

func TestRefusedFileDoesNotDelayARevocation(t *testing.T) {
	ca, leaked := sign(t, nil, asCA), sign(t, nil, asCA)
	for _, bad := range []contents{pairOf(t, sign(t, leaked)), {KeyFile: ""}, gossipOf(2)} {
		i := bundleOf(ca, leaked).and(pairOf(t, sign(t, ca))).open(t)
		session := &trust{identity: i, sent: []*x509.Certificate{sign(t, leaked).Certificate}, root: leaked.Certificate}
		session.accepted.Store(i.current.Load())
		for range 2 {
			if err := bundleOf(ca).and(bad).reload(t, i); err == nil {
				t.Error("nothing is refused")
			}
		}
		if !session.withdrawn() {
			t.Errorf("the session goes on after %v", i.Refused())
		}
	}
}

func TestExpiries(t *testing.T) {
	soon := valid(-336*day, 29*day)
	ca, ending, expired := sign(t, nil, asCA), sign(t, nil, asCA, soon), sign(t, nil, asCA, valid(-day, -time.Minute))
	intermediate, renewed := sign(t, ca, asCA, soon), sign(t, nil, asCA, withKey(ending.key))
	for name, c := range map[string]struct {
		cas, pair contents
		due       string
	}{
		"31 days left":           {bundleOf(ca), pairOf(t, sign(t, ca, valid(-334*day, 31*day))), ""},
		"29 days left":           {bundleOf(ca), pairOf(t, sign(t, ca, soon)), RoleBroker},
		"90 days, being renewed": {bundleOf(ca), pairOf(t, sign(t, ca, valid(-61*day, 29*day))), ""},
		"a day, being renewed":   {bundleOf(ca), pairOf(t, sign(t, ca, valid(-17*time.Hour, 7*time.Hour))), ""},
		"a day, not renewed":     {bundleOf(ca), pairOf(t, sign(t, ca, valid(-19*time.Hour, 5*time.Hour))), RoleBroker},
		"CA":                     {bundleOf(ending), pairOf(t, sign(t, ending)), RoleIssuer},
		"expired CA":             {bundleOf(expired), pairOf(t, sign(t, expired)), RoleIssuer},
		"intermediate":           {bundleOf(ca), pairOf(t, sign(t, intermediate), intermediate), RoleIssuer},
		"CA of clients":          {bundleOf(ca, ending), pairOf(t, sign(t, ca)), RoleOtherCA},
		"renewed CA":             {bundleOf(ending, renewed), pairOf(t, sign(t, ending)), ""},
	} {
		var due []string
		for _, e := range c.cas.and(c.pair).open(t).Expiries() {
			if time.Now().After(e.Due) {
				due = append(due, e.Role)
			}
		}
		if strings.Join(due, " ") != c.due {
			t.Errorf("%s: %q are due, want %q", name, due, c.due)
		}
	}
}
