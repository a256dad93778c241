package rabbitmq

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// securedPrefix begins the names of the listeners of a cluster that checks permissions.
const securedPrefix = "secured "

// startFlotilla starts a cluster without authentication, and a secured one whose user guest is an administrator.
func startFlotilla(t *testing.T) *harness.Server {
	dir := t.TempDir()
	server, secured := harness.StartDev(t), harness.StartDev(t, "--secure", "--dir", dir)
	harness.Configure(t, secured, harness.FixedLeaders, "--config", filepath.Join(dir, "clients", "flotilla.yaml"))
	for name, addrs := range secured.Addrs {
		server.Addrs[securedPrefix+name] = addrs
	}
	server.Facts["tls"] = filepath.Join(dir, "clients")
	config, err := trustIn(server.Facts["tls"])
	if err != nil {
		t.Fatal(err)
	}
	admin, err := tls.LoadX509KeyPair(filepath.Join(dir, "clients", "tls.crt"), filepath.Join(dir, "clients", "tls.key"))
	if err != nil {
		t.Fatal(err)
	}
	config.Certificates = []tls.Certificate{admin}
	address := "https://" + secured.Addr(httpListener, 0) + "/api/users/guest"
	req, err := http.NewRequest(http.MethodPut, address, strings.NewReader(`{"password":"guest","tags":"administrator"}`))
	if err != nil {
		t.Fatal(err)
	}
	response, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		t.Fatalf("create the user guest: %s", response.Status)
	}
	return server
}

// trustIn returns a configuration that trusts the authority in a folder.
func trustIn(dir string) (*tls.Config, error) {
	pem, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(pem)
	return config, err
}

// access is how a session logs in.
type access struct {
	trust    *tls.Config // nil without TLS
	loggedIn string      // empty for guest
	// managesUsers says that the scenario may have created users. Their names begin with the namespace.
	managesUsers bool
}

// credentials returns a name and a password. All users but guest have the password "secret".
func (a *access) credentials() (user, password string) {
	if a.loggedIn == "" {
		return "guest", "guest"
	}
	return a.loggedIn, "secret"
}

func (a *access) scheme() string {
	if a.trust == nil {
		return "http://"
	}
	return "https://"
}

func (a *access) httpClient() *http.Client {
	if a.trust == nil {
		return http.DefaultClient
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: a.trust, DisableKeepAlives: true}}
}

func (a *access) dial(addr string) (net.Conn, error) {
	if a.trust == nil {
		return net.Dial("tcp", addr)
	}
	return tls.Dial("tcp", addr, a.trust)
}

// useSecured is the verb "secured", which begins a scenario with users. It moves a session with Flotilla to the secured
// cluster. RabbitMQ always checks permissions.
func (s *session) useSecured(call harness.Call) []string {
	s.managesUsers = true
	if s.server.Real {
		return nil
	}
	config, err := trustIn(s.server.Facts["tls"])
	if err == nil {
		_, _, err = s.request(call.Context, 0, http.MethodDelete, "vhosts/"+s.namespace, "")
	}
	if err != nil {
		return []string{err.Error()}
	}
	s.trust = config
	s.server = &harness.Server{Addrs: map[string][]string{
		amqpListener: s.server.Addrs[securedPrefix+amqpListener], httpListener: s.server.Addrs[securedPrefix+httpListener],
	}}
	status, _, err := s.request(call.Context, 0, http.MethodPut, "vhosts/"+s.namespace, "{}")
	if status != http.StatusCreated {
		return []string{fmt.Sprint("create the virtual host: ", status, err)}
	}
	return nil
}

// login is the verb "login [USER]". Later requests and new connections are those of the user, or else of guest.
func (s *session) login(call harness.Call) []string {
	s.loggedIn = call.Arg(0)
	return nil
}

func (s *session) deleteUsers(ctx context.Context) {
	if !s.managesUsers {
		return
	}
	_, body, _ := s.request(ctx, 0, http.MethodGet, "users", "")
	var users []struct{ Name string }
	_ = json.Unmarshal(body, &users) // users that are left behind have names that no other run uses
	for _, u := range users {
		if strings.HasPrefix(u.Name, s.namespace+"-") {
			_, _, _ = s.request(ctx, 0, http.MethodDelete, "users/"+u.Name, "")
		}
	}
}
