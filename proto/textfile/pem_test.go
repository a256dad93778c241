package textfile

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"slices"
	"strings"
	"testing"
)

func encodeBlock(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// newPair returns a certificate of seven lines, and its key.
func newPair(t testing.TB, serial byte) (cert, key string) {
	private := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{serial}, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(int64(serial)), DNSNames: []string{"one.example"}}
	certDER, certErr := x509.CreateCertificate(nil, template, template, private.Public(), private)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	return encodeBlock("CERTIFICATE", certDER), encodeBlock("PRIVATE KEY", keyDER)
}

func withPrefix(prefix, text string) string {
	return prefix + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n"+prefix) + "\n"
}

func withEnding(ending string) func(string) string {
	return func(s string) string { return strings.ReplaceAll(s, "\n", ending) }
}

var waysToSave = map[string]func(string) string{
	"indented":         func(s string) string { return withPrefix("  \t", s) },
	"from a web page":  func(s string) string { return withPrefix("\u00a0\u00a0", s) },
	"byte-order mark":  func(s string) string { return "\ufeff" + s },
	"no final newline": strings.TrimSpace,
	"CRLF":             withEnding("\r\n"),
	"CR":               withEnding("\r"),
	"empty lines":      withEnding(" \n\n"),
	"one line":         withEnding(" "),
	"text around": func(s string) string {
		return "## SHA256: " + strings.Repeat("0f", 32) + "\nFRONT-END CERTIFICATE, Főtanúsítvány\n" +
			strings.Repeat("0f", 32) + "\n" + strings.Repeat("=", 70) + "\n```\n" + s + "```\n"
	},
}

func TestPEMAsPeopleSaveIt(t *testing.T) {
	first, key := newPair(t, 1)
	second, _ := newPair(t, 2)
	for name, save := range waysToSave {
		text := []byte(save(first) + save(key) + save(second))
		if certs, unused := ParseCertificates(text); len(certs) != 2 || unused != nil {
			t.Errorf("%s: %d certificates, and %v", name, len(certs), unused)
		}
		if pair, err := KeyPair(text, text); err != nil || len(pair.Certificate) != 2 {
			t.Errorf("%s: a chain of %d, and %v", name, len(pair.Certificate), err)
		}
	}
}

func TestUnusedCertificatesHaveTheirLine(t *testing.T) {
	good, key := newPair(t, 1)
	bad, _ := newPair(t, 2)
	lines := strings.SplitAfter(bad, "\n")
	without := func(from, to int) string { return strings.Join(slices.Delete(slices.Clone(lines), from, to), "") }
	for name, c := range map[string]struct{ text, says string }{
		"no first line":          {without(0, 1), "corrupt"},
		"no last line":           {without(6, 7), "corrupt"},
		"no middle line":         {without(2, 3), "corrupt"},
		"no markers":             {strings.Join(lines[1:6], ""), "corrupt"},
		"long dashes":            {strings.ReplaceAll(bad, "-----", "—–"), "corrupt"},
		"commented out":          {withPrefix("# ", bad), "commented out"},
		"slashes":                {withPrefix("//", bad), "commented out"},
		"a marker commented out": {"#" + bad, "commented out"},
		"one line commented out": {"# " + withEnding(" ")(bad+bad) + "\n", "commented out"},
		"unsupported":            {encodeBlock("CERTIFICATE", []byte{0x30, 3, 2, 1, 0}), "x509"},
		"another type":           {strings.ReplaceAll(bad, " CERT", " TRUSTED CERT"), "TRUSTED CERTIFICATE"},
	} {
		for _, ending := range []string{"\n", "\r\n"} {
			certs, unused := ParseCertificates([]byte(withEnding(ending)(good + "\n" + c.text + good)))
			if len(certs) != 2 || len(unused) != 1 || !strings.HasPrefix(unused[0].Error(), "line 9: ") ||
				!strings.Contains(unused[0].Error(), c.says) {
				t.Errorf("%s: %d certificates, and %v", name, len(certs), unused)
			}
		}
		_, poolErr := CertPool([]byte(c.text))
		_, pairErr := KeyPair([]byte(c.text), []byte(key))
		for _, err := range []error{poolErr, pairErr} {
			if err == nil || !strings.Contains(err.Error(), "(line 1: ") {
				t.Errorf("%s alone: %v", name, err)
			}
		}
	}
	if _, unused := ParseCertificates([]byte(withPrefix("#", bad) + without(0, 1) + without(6, 7))); len(unused) != 3 {
		t.Errorf("three blocks in a row give %v", unused)
	}
}

// FuzzPEM checks that no text hides the certificate on the next line, that the standard library agrees on the
// normalized text and finds no more in the original, and that a comment sign on each line disables everything.
func FuzzPEM(f *testing.F) {
	cert, key := newPair(f, 1)
	last, _ := newPair(f, 2)
	for _, save := range waysToSave {
		f.Add(save(cert) + save(key) + cert[:100])
	}
	f.Fuzz(func(t *testing.T, text string) {
		certs, _ := ParseCertificates([]byte(text + "\n" + last))
		if len(certs) == 0 || encodeBlock("CERTIFICATE", certs[len(certs)-1].Raw) != last {
			t.Fatal("the last certificate is lost")
		}
		ours, _ := CertPool([]byte(text + "\n" + last))
		standard := x509.NewCertPool()
		standard.AppendCertsFromPEM(NormalizePEM([]byte(text + "\n" + last)))
		if !standard.Equal(ours) {
			t.Error("the normalized text has other certificates")
		}
		standard.AppendCertsFromPEM([]byte(text))
		if !standard.Equal(ours) {
			t.Error("the standard library finds a further certificate")
		}
		if certs, _ := ParseCertificates([]byte(withPrefix("#", plainLines.Replace(text)))); certs != nil {
			t.Error("a certificate in a comment is used")
		}
	})
}
