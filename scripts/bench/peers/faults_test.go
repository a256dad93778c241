package main

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	execIfGated()
	os.Exit(m.Run())
}

func TestSyncGateStallsSyncs(t *testing.T) {
	dir := t.TempDir()
	gate, err := newSyncGate(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer gate.close()
	const stall = 300 * time.Millisecond
	began := time.Now()
	gate.stall(stall)
	argv := gate.wrap([]string{"sync", dir})
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if strings.Contains(string(out), "seccomp:") {
		t.Skipf("%s", out)
	}
	if took := time.Since(began); err != nil || took < stall || gate.syncs.Load() != 1 {
		t.Errorf("%d syncs took %s: %v: %s", gate.syncs.Load(), took, err, out)
	}
}

func TestOnlyTheLinksOfTheSlowServerHaveADelay(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	front, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer front.Close()
	var l links
	delay := l.delayOf(0, front)
	for slow, want := range map[*slowServer]time.Duration{
		nil:                            0,
		{0, os.Getppid(), time.Second}: time.Second, // it has accepted the connection
		{1, os.Getpid(), time.Second}:  time.Second, // it has dialled
		{1, os.Getppid(), time.Second}: 0,
	} {
		l.slow.Store(slow)
		if got := delay(); got != want {
			t.Errorf("with the slow server %v, the delay is %s", slow, got)
		}
	}
}
