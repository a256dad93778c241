package harness

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

var (
	flotillaFlag = flag.String("flotilla", "", "the flotilla binary; empty: build it")
	packagesFlag = flag.String("packages", "", "the folder into which 'setup' has installed the real servers")
	serveFlag    = flag.String("serve", "", "only run the real server until a signal comes, and describe it in this file")
	attachFlag   = flag.String("attach", "", "with -real: use the server that -serve has described in this file")
)

// root is the repository's root, seen from a suite's folder.
const root = "../../../.."

// Server is a running server.
type Server struct {
	Real bool
	// Addrs has the addresses (host:port) of each listener. The names are those in the ready line of 'flotilla dev'.
	Addrs map[string][]string
	// Facts is what else a session needs, such as the path of an administration tool.
	Facts map[string]string
}

// Addr returns a listener's address on broker i. Numbers wrap around, so a single server is every broker.
func (s *Server) Addr(listener string, i int) string {
	addrs := s.Addrs[listener]
	return addrs[i%len(addrs)]
}

// Package returns the folder into which the script 'setup' has installed a real server.
func Package(t *testing.T, name string) string {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join(*packagesFlag, name))
	if err == nil {
		_, err = os.Stat(dir)
	}
	if err != nil {
		t.Fatalf("%s is not installed; run 'make differential': %v", name, err)
	}
	return dir
}

func (s *Suite) startReal(t *testing.T) *Server {
	server := &Server{}
	if *attachFlag == "" {
		server = s.StartReal(t)
	} else {
		text, err := os.ReadFile(*attachFlag)
		if err == nil {
			err = json.Unmarshal(text, server)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	server.Real = true
	return server
}

// serve keeps a real server running, so that several runs need not wait for its start.
func serve(t *testing.T, server *Server) {
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	text, err := json.Marshal(server)
	if err == nil {
		err = os.WriteFile(*serveFlag, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	<-ctx.Done()
}

// FixedLeaders is the argument of Configure that leaves each partition with its first leader. On a busy machine, that
// is not always the preferred one. The transfer would come seconds later, and a single real server has nothing like it.
const FixedLeaders = "--set=auto.leader.rebalance.enable=false"

func (s *Suite) startFlotilla(t *testing.T) *Server {
	var server *Server
	if s.StartFlotilla != nil {
		server = s.StartFlotilla(t)
	} else {
		server = StartDev(t)
	}
	Configure(t, server, FixedLeaders)
	return server
}

// Binary returns the path of the flotilla binary.
func Binary(t *testing.T) string {
	t.Helper()
	if *flotillaFlag != "" {
		return *flotillaFlag
	}
	binary := filepath.Join(t.TempDir(), "flotilla")
	out, err := exec.Command("go", "-C", root, "build", "-pgo=off", "-o", binary, "./cmd/flotilla").CombinedOutput()
	if err != nil {
		t.Fatalf("build flotilla: %v: %s", err, out)
	}
	return binary
}

// StartDev runs the three brokers of 'flotilla dev' until the end of the test. The server's fact "binary" is the path
// of the flotilla binary.
func StartDev(t *testing.T, flags ...string) *Server {
	t.Helper()
	binary := Binary(t)
	if !slices.Contains(flags, "--dir") {
		flags = append(flags, "--dir", t.TempDir())
	}
	dir := flags[slices.Index(flags, "--dir")+1]
	args := append([]string{"dev", "--port-base", "0", "--log-level", "warn"}, flags...)
	process := StartProcess(t, exec.Command(binary, args...))
	name := "dev-" + filepath.Base(dir)
	KeepOnFailure(t, name, dir)
	KeepOnFailure(t, name+".log", process.log)
	server := &Server{Addrs: map[string][]string{}, Facts: map[string]string{"binary": binary}}
	process.Await("the ready line", func() bool {
		for line := range strings.Lines(process.Output()) {
			if strings.HasPrefix(line, "ready ") && strings.HasSuffix(line, "\n") {
				for _, field := range strings.Fields(line)[1:] {
					name, addrs, _ := strings.Cut(field, "=")
					server.Addrs[name] = strings.Split(addrs, ",")
				}
			}
		}
		return len(server.Addrs) > 0
	})
	return server
}

// Configure changes settings of a cluster from StartDev. The arguments are those of 'flotilla cluster settings'.
func Configure(t *testing.T, server *Server, args ...string) {
	t.Helper()
	args = append([]string{"cluster", "settings", "--brokers", server.Addr("grpc", 0)}, args...)
	if out, err := exec.Command(server.Facts["binary"], args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", args, err, out)
	}
}
