package descriptors

import (
	"bytes"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// Replicas leave the last descriptors to connections, and the log tells of it once.
func TestReplicasLeaveDescriptors(t *testing.T) {
	var out bytes.Buffer
	d := New(hclog.New(&hclog.LoggerOptions{Output: &out}))
	d.limit = func() uint64 { return 1 << 20 }
	if err := d.ForReplica(); err != nil {
		t.Errorf("with a million descriptors: %v", err)
	}
	f, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	d.limit = func() uint64 { return uint64(f.Fd()) + 1 }
	for range 3 {
		if err := d.ForReplica(); !errors.Is(err, ErrShort) || !strings.Contains(err.Error(), "ulimit -n") {
			t.Errorf("with all descriptors in use: %v", err)
		}
	}
	if n := strings.Count(out.String(), "\n"); n != 1 {
		t.Errorf("%d lines in the log:\n%s", n, &out)
	}
}

// refusingListener fails as the kernel does for a process without free descriptors, so many times.
type refusingListener struct {
	net.Listener
	times int
}

func (l *refusingListener) Accept() (net.Conn, error) {
	if l.times > 0 {
		l.times--
		return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
	}
	return l.Listener.Accept()
}

// Connections wait while there are no descriptors, and the log tells of it once.
func TestAcceptOutlastsALackOfDescriptors(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	d := New(hclog.New(&hclog.LoggerOptions{Output: &out}))
	l := d.Listener(&refusingListener{Listener: ln, times: 3})
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	c, err := l.Accept()
	if err != nil {
		t.Fatalf("accepting: %v", err)
	}
	_ = c.Close()
	if n := strings.Count(out.String(), "\n"); n != 1 || !strings.Contains(out.String(), "too many open files") {
		t.Errorf("%d lines in the log:\n%s", n, &out)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// A connection is not accepted while only the descriptors for files are left.
func TestConnectionsLeaveDescriptors(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d, looks := New(hclog.NewNullLogger()), 0
	d.limit = func() uint64 {
		if looks++; looks == 1 {
			return 1
		}
		return 1 << 20
	}
	l := d.Listener(ln)
	defer l.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	c, err := l.Accept()
	if err != nil || looks != 2 {
		t.Fatalf("accepted after %d looks at the limit, of which the second one found room: %v", looks, err)
	}
	_ = c.Close()
}
