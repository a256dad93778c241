package source

import (
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestValidate(t *testing.T) {
	brokers := []string{"127.0.0.1:1"}
	for want, c := range map[string]Config{
		"at least one":                {},
		"HOST:PORT":                   {Brokers: []string{"kafka"}},
		"TLS is off":                  {Brokers: brokers, CA: "x"},
		"CA: there is no certificate": {Brokers: brokers, TLS: true, CA: "x"},
		"client certificate":          {Brokers: brokers, TLS: true, Key: "secret"},
		"needs a user":                {Brokers: brokers, Mechanism: "PLAIN", Password: "secret"},
		"is not PLAIN":                {Brokers: brokers, Mechanism: "GSSAPI", User: "u", Password: "secret"},
	} {
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestVerifiesCertificate(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	for i, c := range []Config{{TLS: true, CA: ca}, {TLS: true}, {TLS: true, CA: ca, ServerName: "other.invalid"}} {
		secure, err := c.tls()
		if err != nil {
			t.Fatal(err)
		}
		conn, err := connector(new(net.Dialer).DialContext, secure)(t.Context(), "tcp", server.Listener.Addr().String())
		if err == nil {
			_ = conn.Close()
		}
		if (err == nil) != (i == 0) {
			t.Errorf("configuration %d: %v", i, err)
		}
	}
}
