package sim

import (
	"context"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
	"github.com/flotilla-log/flotilla/scripts/chaos/checker"
)

// lazy has topics that acknowledge records before they are synced. The simulation is there to notice exactly that.
var lazy = Plan{
	Name: "lazy", Founders: 3, Pace: 5 * milli, Window: 3 * second, Flush: "os",
	Steps: []Step{{At: 1 * second, Fault: "power-all", For: 50 * milli},
		{At: 2 * second, Fault: "power-all", For: 50 * milli}},
}

// A cluster that acknowledges before its records are on disks fails at the first power failure of all brokers. Were it
// not so, the simulation would prove nothing. The cluster must go on afterwards, without the lost records.
func TestLazyFlushIsNoticed(t *testing.T) {
	s := newSuite(t)
	var r Result
	for seed := range uint64(5) { // it is possible to lose nothing
		r, _ = s.run("lazy", seed+1)
		if slices.ContainsFunc(r.Problems, func(p string) bool { return strings.HasPrefix(p, "serving") }) {
			t.Errorf("it does not go on: %v", r.Problems)
		}
		if strings.Contains(strings.Join(r.Problems, " "), string(checker.LostWrite)) {
			return
		}
	}
	t.Errorf("nobody noticed: %s, %v", r.Verdict, r.Problems)
}

// careless reads what transactions have written without asking for committed records.
var careless = Plan{
	Name: "careless", Founders: 3, Pace: 5 * milli, Window: 2 * second, Copies: true, Careless: true,
	Steps: []Step{{At: 1 * second, Fault: "restart", Victim: "leader:0", For: 300 * milli}},
}

// TestAbortedReadsAreNoticed: the transactions of a run are such that a reader who sees all records sees wrong ones.
func TestAbortedReadsAreNoticed(t *testing.T) {
	r, _ := newSuite(t).run("careless", 1)
	if !strings.Contains(strings.Join(r.Problems, " "), string(checker.AbortedRead)) {
		t.Errorf("nobody noticed: %s, %v", r.Verdict, r.Problems)
	}
}

// The schedules that CI runs have every kind of step that an operator takes, and ends of two and of all brokers.
func TestFixedSeedsHaveAnOperator(t *testing.T) {
	missing := map[string]bool{}
	for _, name := range []string{"reassign", "drain", "take-back", "join", "rebalance", "grow", "remake", "alter",
		"replace", "restart-all", "kill-all", "power-all", "power-two"} {
		missing[name] = true
	}
	for seed := range uint64(fixedSeeds) {
		if p := Random(seed + 1); p.Operated {
			for _, s := range p.Steps {
				delete(missing, s.Fault)
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("no schedule of the seeds 1 to %d has %v", fixedSeeds, slices.Sorted(maps.Keys(missing)))
	}
}

func TestSeedDecidesThePlan(t *testing.T) {
	for seed := range uint64(500) {
		p := Random(seed)
		if !reflect.DeepEqual(p, Random(seed)) {
			t.Fatalf("seed %d makes different plans", seed)
		}
		damaged := map[string]bool{}
		for _, s := range p.Steps {
			if faults[s.Fault] == nil && sicknesses[s.Fault] == nil {
				t.Errorf("seed %d: there is no fault %q", seed, s.Fault)
			}
			if damages[s.Fault] || s.Fault == "wipe" || s.Fault == "read-error" || strings.HasPrefix(s.Fault, "rot-") {
				damaged[s.Victim] = true
			}
		}
		if len(damaged) > 1 {
			t.Errorf("seed %d damages %v: no system keeps records of which every copy is damaged", seed, damaged)
		}
	}
	if reflect.DeepEqual(Random(1).Steps, Random(2).Steps) {
		t.Error("all seeds make the same plan")
	}
}

// connect makes a network of two hosts and a connection between them.
func connect(t *testing.T) (n *Network, a, b net.Conn) {
	t.Helper()
	n = NewNetwork(rand.New(rand.NewPCG(1, 2)))
	ln, err := n.Listen("10.0.0.2:1")
	if err != nil {
		t.Fatal(err)
	}
	if a, err = n.Dial(context.Background(), "10.0.0.1", "10.0.0.2:1"); err != nil {
		t.Fatal(err)
	}
	if b, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	return n, a, b
}

func say(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := c.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
}

func hear(t *testing.T, c net.Conn, text string) {
	t.Helper()
	buf := make([]byte, len(text))
	if _, err := io.ReadFull(c, buf); err != nil || string(buf) != text {
		t.Fatalf("heard %q, %v; want %q", buf, err, text)
	}
}

func TestKilledProcessCannotDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ip, peer = "10.0.0.1", "10.0.0.2:1"
		n, _, _ := connect(t)
		killed := n.processOn(ip)
		gossip, err := n.Gossip(ip + ":2")
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Microsecond, func() { n.Crash(ip, false) })
		if _, err := killed.dial(t.Context(), "tcp", peer); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a dial that began before the kill: %v", err)
		}
		n.PowerOn(ip)
		if _, err := gossip.DialTimeout(peer, time.Second); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a dial beside the successor: %v", err)
		}
		if _, err := n.processOn(ip).dial(t.Context(), "tcp", peer); err != nil {
			t.Errorf("a dial of the successor: %v", err)
		}
	})
}

func TestLinksHaveTheirOwnGenerators(t *testing.T) {
	quiet, busy := NewNetwork(rand.New(rand.NewPCG(1, 2))), NewNetwork(rand.New(rand.NewPCG(1, 2)))
	for range 10 {
		back := busy.latency(link{"b", "a"})
		if got, want := busy.latency(link{"a", "b"}), quiet.latency(link{"a", "b"}); got != want || got == back {
			t.Fatalf("the latency is %s beside other traffic, %s without it, and %s on the way back", got, want, back)
		}
	}
}

func TestCutLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := connect(t)
		n.Change("10.0.0.1", "10.0.0.2", func(s *linkState) { s.cut = true })
		say(t, a, "one")
		say(t, b, "back")
		hear(t, a, "back") // the other way is whole
		_ = b.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("something came over a cut link: %v", err)
		}
		_ = b.SetReadDeadline(time.Time{})
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if _, err := n.Dial(ctx, "10.0.0.2", "10.0.0.1:1"); err == nil {
			t.Error("connected over a cut link")
		}
		n.Heal()
		hear(t, b, "one")
		_ = a.Close()
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("after the end: %v", err)
		}
		_ = b.Close()
	})
}

func TestForgottenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := connect(t)
		n.byTraffic("10.0.0.1", "10.0.0.2:1")[0].forget()
		say(t, b, "lost")
		_ = b.Close()
		say(t, a, "no reset comes back")
		_ = a.SetReadDeadline(time.Now().Add(time.Hour))
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("something came over a forgotten connection: %v", err)
		}
		if _, err := n.Dial(t.Context(), "10.0.0.1", "10.0.0.2:1"); err != nil {
			t.Errorf("a new connection: %v", err)
		}
	})
}

func TestDroppedPacketsStallAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := connect(t)
		n.Change("10.0.0.1", "10.0.0.2", func(s *linkState) { s.drop = 0.5 })
		stalls := map[int64]bool{}
		for range 1000 {
			sent := time.Now()
			say(t, a, "one")
			hear(t, b, "one")
			stalls[time.Since(sent).Milliseconds()] = true
		}
		want := []int64{0, 200, 600, 1400, 3000, 6200, 12600}
		if got := slices.Sorted(maps.Keys(stalls)); !slices.Equal(got, want) {
			t.Errorf("the stalls took %v ms, want %v", got, want)
		}
	})
}

func TestPowerAndProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, _ := connect(t)
		n.Crash("10.0.0.2", true)
		say(t, a, "into the dark")
		_ = a.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a host without power said something: %v", err)
		}
		n.PowerOn("10.0.0.2")
		_ = a.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := a.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a host that forgot the connection did not reset it: %v", err)
		}
		_ = a.Close()
		n, a, _ = connect(t)
		n.Crash("10.0.0.2", false)
		_ = a.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := a.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the end of a process was not noticed: %v", err)
		}
		_ = a.Close()
	})
}

// A power failure in the middle of a sync loses what was to be synced, and nothing of an earlier life reaches the disk
// afterwards.
func TestLivesOfADisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDisk(rand.New(rand.NewPCG(1, 2)))
		l := &life{Disk: d}
		files := &lifeFS{FS: d.faults, l: l, slow: true}
		if err := files.MkdirAll(dataDir); err != nil {
			t.Fatal(err)
		}
		f, err := files.Create(dataDir + "/x")
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Sync(), files.SyncDir(dataDir)); err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte("lost"), 0); err != nil {
			t.Fatal(err)
		}
		d.SetSlow(1000, 1000)
		done := make(chan error)
		go func() { done <- f.Datasync() }()
		time.Sleep(500 * time.Millisecond)
		l.ended.Store(true)
		d.mem.Crash(nil)
		if err := <-done; !errors.Is(err, vfs.ErrCrashed) {
			t.Errorf("the sync that the power failure struck: %v", err)
		}
		if err := files.Remove(dataDir + "/x"); !errors.Is(err, vfs.ErrCrashed) {
			t.Errorf("the earlier life removes a file: %v", err)
		}
		info, err := d.mem.Stat(dataDir + "/x")
		if err != nil || info.Size != 0 {
			t.Errorf("after the crash: %v, %v", info, err)
		}
	})
}
