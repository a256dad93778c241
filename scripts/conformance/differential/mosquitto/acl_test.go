package mosquitto

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// password is that of the users ada, bob and watcher.
const password = "differential"

// addSecured starts the cluster for the connections that log in. The user watcher may do everything. The others may
// use a topic that no scenario has, which avoids user-without-acls.
func addSecured(t *testing.T, server *harness.Server) {
	dir := t.TempDir()
	secured := harness.StartDev(t, "--secure", "--dir", dir)
	server.Addrs["secured"] = secured.Addrs["mqtt"]
	server.Facts["clients"] = filepath.Join(dir, "clients")
	for _, command := range []string{
		"cluster settings " + harness.FixedLeaders, "user set ada", "user set bob", "user set watcher",
		"acl add --principal User:* --operation read --mqtt-topic unused",
		"acl add --principal User:watcher --operation read,write --mqtt-topic #",
	} {
		if err := administer(t.Context(), server, strings.Fields(command)...); err != nil {
			t.Fatal(err)
		}
	}
}

// administer runs a command of Flotilla against the secured cluster.
func administer(ctx context.Context, server *harness.Server, args ...string) error {
	config := filepath.Join(server.Facts["clients"], "flotilla.yaml")
	cmd := exec.CommandContext(ctx, server.Facts["binary"], append(args, "--config", config)...)
	cmd.Stdin = strings.NewReader(password)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", args, err, out)
	}
	return nil
}

// addACL is the verb "acl USER read|write|readwrite|deny FILTER", which must precede the first login. USER may be *,
// and the filter then may have the level %u.
func (s *session) addACL(call harness.Call) []string {
	who, access, filter := call.Arg(0), call.Arg(1), s.qualified(call.Arg(2))
	if s.server.Real {
		s.guarded.add(who, access, filter)
		return nil
	}
	args := []string{"acl", "add", "--principal", "User:" + who, "--mqtt-topic", filter, "--operation", access}
	if access == "readwrite" || access == "deny" {
		args[len(args)-1] = "read,write"
	}
	if access == "deny" {
		args = append(args, "--deny")
	}
	if err := administer(call.Context, s.server, args...); err != nil {
		return []string{err.Error()}
	}
	return nil
}

// dialSecured opens the connection of a step with the option login.
func (s *session) dialSecured(call harness.Call) (net.Conn, error) {
	if s.server.Real {
		return s.guarded.dial(call, filepath.Join(s.server.Facts["tools"], "../sbin/mosquitto"))
	}
	pem, err := os.ReadFile(filepath.Join(s.server.Facts["clients"], "ca.crt"))
	if err != nil {
		return nil, err
	}
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: x509.NewCertPool()}}
	dialer.Config.RootCAs.AppendCertsFromPEM(pem)
	return dialer.DialContext(call.Context, "tcp", s.server.Addr("secured", call.Int("broker", 0)))
}

// guardedMosquitto is a server for one scenario, because Mosquitto reads its ACLs from a file. It starts at the first
// login, and believes any user name.
type guardedMosquitto struct {
	acls, dir string
	process   *exec.Cmd
}

func (m *guardedMosquitto) add(who, access, filter string) {
	if who == "*" {
		m.acls += fmt.Sprintf("pattern %s %s\n", access, filter)
	} else {
		m.acls += fmt.Sprintf("user %s\ntopic %s %s\n", who, access, filter)
	}
}

func (m *guardedMosquitto) start(program string) error {
	self, err := user.Current()
	if err != nil {
		return err
	}
	m.dir, err = os.MkdirTemp("", "mosquitto")
	if err != nil {
		return err
	}
	m.add("watcher", "readwrite", "#")
	config := "listener 0 socket\nallow_anonymous true\nacl_file acls\nuser " + self.Username + flotillasLimits
	for name, text := range map[string]string{"acls": m.acls, "config": config} {
		if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	cmd := exec.Command(program, "-c", "config")
	cmd.Dir = m.dir
	if err := cmd.Start(); err != nil {
		return err
	}
	m.process = cmd
	return nil
}

func (m *guardedMosquitto) dial(call harness.Call, program string) (net.Conn, error) {
	if m.dir == "" {
		if err := m.start(program); err != nil {
			return nil, err
		}
	}
	for {
		socket, err := net.Dial("unix", filepath.Join(m.dir, "socket"))
		if err == nil || !call.Pause(10*time.Millisecond) {
			return socket, err
		}
	}
}

func (m *guardedMosquitto) stop() {
	if m.process != nil {
		_ = m.process.Process.Kill()
		_ = m.process.Wait()
	}
	_ = os.RemoveAll(m.dir)
}
