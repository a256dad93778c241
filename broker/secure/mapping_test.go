package secure

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"testing"
)

// The examples are those of KIP-371.
func TestMapping(t *testing.T) {
	const kip = `RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L, RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L, DEFAULT`
	for _, c := range []struct{ rules, subject, want string }{
		{kip, "CN=serviceuser,OU=ServiceUsers,O=Unknown,L=Unknown,ST=Unknown,C=Unknown", "serviceuser"},
		{kip, "CN=adminUser,OU=Admin,O=Unknown,L=Unknown,ST=Unknown,C=Unknown", "adminuser@admin"},
		{kip, "OU=x,CN=Ada", "ada"},
		{kip, "OU=nobody", "OU=nobody"},
		{`RULE:CN=(.*)/x$1y/U`, "CN=ada", "XADAY"},
		{`RULE:CN=a\/b/a\/c/`, "CN=a/b", "a/c"},
		{`RULE:CN=ad/x/`, "CN=ada", ""}, // the whole subject has to match
		{"DEFAULT", "CN=ada", "CN=ada"},
	} {
		m, err := ParseMapping(c.rules)
		if err != nil {
			t.Fatal(err)
		}
		if got := m.name(c.subject); got != c.want {
			t.Errorf("%s: %q, want %q", c.subject, got, c.want)
		}
	}
	names, err := ParseNames([]string{"RULE:^CN=(.*)$/$1/", "OUTSIDE=RULE:^OU=(.*)$/$1/", "SQS=", "GRPC=DEFAULT"})
	if err != nil {
		t.Fatal(err)
	}
	for listener, want := range map[string]string{"PLAINTEXT": "ada", "OUTSIDE": "", "SQS": "CN=ada", "GRPC": "CN=ada"} {
		if got := names.Of(listener).name("CN=ada"); got != want {
			t.Errorf("listener %s: %q, want %q", listener, got, want)
		}
	}
	for _, bad := range [][]string{{"A=RULE:a"}, {"A=", "A=DEFAULT"}, {"DEFAULT", "RULE:a/b/"}} {
		if _, err := ParseNames(bad); !errors.Is(err, ErrMapping) {
			t.Errorf("%q: %v", bad, err)
		}
	}
	for _, bad := range []string{"RULE:a", "RULE:a/b", "default", "RULE:(/b/", "DEFAULT DEFAULT", "RULE:a/b/X"} {
		if _, err := ParseMapping(bad); !errors.Is(err, ErrMapping) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

// ACLs store these names, so another spelling would lift a denial. They are those of Flotilla 0.8.0.
func TestUserNamesOfUnusualSubjects(t *testing.T) {
	attribute := func(value string, oid ...int) []pkix.AttributeTypeAndValue {
		text := asn1.RawValue{Tag: asn1.TagIA5String, Bytes: []byte(value)}
		return []pkix.AttributeTypeAndValue{{Type: oid, Value: text}}
	}
	domain, email := attribute("com", 0, 9, 2342, 19200300, 100, 1, 25), attribute("a@b", 1, 2, 840, 113549, 1, 9, 1)
	public, private, _ := ed25519.GenerateKey(nil)
	for _, c := range []struct {
		rules   string
		subject pkix.Name
		want    string
	}{
		{"DEFAULT", pkix.Name{CommonName: "bob", ExtraNames: domain}, "CN=bob,0.9.2342.19200300.100.1.25=#1303636f6d"},
		{"", pkix.Name{Organization: []string{"Acme"}, ExtraNames: email}, "O=Acme,1.2.840.113549.1.9.1=#0c03614062"},
		{"DEFAULT", pkix.Name{CommonName: "é, b", Country: []string{"NO"}}, `CN=é\, b,C=NO`},
		{"", pkix.Name{CommonName: "bob", ExtraNames: domain}, "bob"},
	} {
		template := &x509.Certificate{Subject: c.subject}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		if err != nil {
			t.Fatal(err)
		}
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		m, err := ParseMapping(c.rules)
		if got := m.of(cert); err != nil || got != c.want {
			t.Errorf("got %q, %v, want %q", got, err, c.want)
		}
	}
}
