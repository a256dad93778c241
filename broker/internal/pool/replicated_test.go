package pool

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestReservationsCountAcrossReplicas(t *testing.T) {
	var log strings.Builder
	p, machine := NewReplicated("groups", 1600, hclog.New(&hclog.LoggerOptions{Output: &log})), new([64]byte)
	first, second := Join(p, machine, 0, 0), Join(p, machine, 0, 0)
	release, err := first.Reserve("a", 1500, false)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := second.Reserve("b", 1, false); err == nil {
			t.Error("a tenant got more than 15/16")
		}
	}
	release()
	if p.Usage().Used != 0 || strings.Count(log.String(), "pool=groups") != 1 {
		t.Errorf("%+v, with the log %q", p.Usage(), &log)
	}
}

func TestChargeEndsWithTheMachine(t *testing.T) {
	p, machine := NewReplicated("groups", 0, hclog.NewNullLogger()), new([64]byte)
	Join(p, machine, 0, 0).Add("a", Size{Heap: 100})
	if used := p.Usage().Used; used != 100 {
		t.Errorf("%d bytes are charged", used)
	}
	runtime.KeepAlive(machine)
	for deadline := time.Now().Add(time.Minute); p.Usage().Used != 0; runtime.GC() {
		if time.Now().After(deadline) {
			t.Fatal("the charge stays")
		}
	}
}
