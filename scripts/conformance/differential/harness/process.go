package harness

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

const (
	startTimeout = 5 * time.Minute
	shownOutput  = 2000 // bytes of a process's output that a failure shows
)

// Process is a server that runs until the end of a test.
type Process struct {
	t     *testing.T
	name  string
	log   string
	ended chan struct{}
}

// StartProcess starts a command in a process group of its own. At the end of the test it kills the group. The test
// fails if the command has ended before.
func StartProcess(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{t: t, name: filepath.Base(cmd.Path), log: filepath.Join(t.TempDir(), "log"), ended: make(chan struct{})}
	log, err := os.Create(p.log)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = ownGroup()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.ended)
		_ = cmd.Wait()
	}()
	t.Cleanup(func() {
		select {
		case <-p.ended:
			t.Errorf("%s ended by itself (%v): %s", p.name, cmd.ProcessState, p.tail(10*shownOutput))
		default:
			if t.Failed() {
				t.Logf("the output of %s ends with: %s", p.name, p.tail(shownOutput))
			}
		}
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		<-p.ended
	})
	return p
}

// Output returns what the process has written so far.
func (p *Process) Output() string {
	text, _ := os.ReadFile(p.log)
	return string(text)
}

func (p *Process) tail(n int) string {
	output := p.Output()
	return output[max(len(output)-n, 0):]
}

// Await polls until ready returns true. It fails the test if the process ends, or takes too long.
func (p *Process) Await(what string, ready func() bool) {
	p.t.Helper()
	timeout := time.After(startTimeout)
	for !ready() {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-p.ended:
			p.t.Fatalf("%s ended before %s", p.name, what)
		case <-timeout:
			p.t.Fatalf("%s: waited in vain for %s: %s", p.name, what, p.tail(shownOutput))
		}
	}
}

// AwaitListener waits until the process accepts connections at addr.
func (p *Process) AwaitListener(addr string) {
	p.t.Helper()
	p.Await("a listener at "+addr, func() bool {
		conn, err := net.DialTimeout("tcp", addr, time.Second)
		if err != nil {
			return false
		}
		return conn.Close() == nil
	})
}
