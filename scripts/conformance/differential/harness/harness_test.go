package harness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const sample = `# A comment.
== first exclusive
publish q "two words" body="a \"b\"\n" empty="" n=3
  = ok
get q
  = one
  = two
  ! order
  ~ two
  ~ one
`

func TestScenariosKeepTheirText(t *testing.T) {
	scenarios, err := parse(sample)
	if err != nil || len(scenarios) != 1 || scenarios[0].String() != sample {
		t.Fatalf("%v, %v", scenarios, err)
	}
	publish, get := scenarios[0].Steps[0], scenarios[0].Steps[1]
	if publish.Arg(1) != "two words" || publish.Option("body") != "a \"b\"\n" || publish.Int("n", 0) != 3 {
		t.Errorf("%q", publish.Words)
	}
	if !scenarios[0].Exclusive || !slices.Equal(get.expected(), []string{"two", "one"}) {
		t.Errorf("%+v", scenarios[0])
	}
	for _, bad := range []string{"get q", "== a\n= ok", "== a\nget\n~ x", "== a\n# c\nget", "== a\nget \"q"} {
		if _, err := parse(bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func FuzzWords(f *testing.F) {
	f.Add(`a b="c d" "e f"=g "" = "\x00="`)
	f.Fuzz(func(t *testing.T, text string) {
		words, err := splitWords(text)
		if err != nil {
			return
		}
		again, err := splitWords(Step{Words: words}.String())
		if err != nil || !reflect.DeepEqual(again, words) {
			t.Errorf("%q became %q, %v", words, again, err)
		}
	})
}

// counter is a server that counts, and shows the count after a delay. If it is faulty, a step that adds with two
// options together has no effect.
type counter struct {
	faulty bool
	delay  time.Duration
	count  int
}

func (c *counter) Close() {}

func (c *counter) Do(call Call) []string {
	if call.Verb == "add" {
		if !c.faulty || !call.Bool("a") || !call.Bool("b") {
			c.count++
		}
		return []string{"ok"}
	}
	shown := time.Now().Add(c.delay)
	return call.Settle(func() []string {
		if time.Now().Before(shown) {
			return []string{"not yet"}
		}
		return []string{fmt.Sprint(c.count)}
	})
}

func newExplorer(open func(server *Server) Session) *explorer {
	suite := &Suite{
		Open: func(_ context.Context, server *Server, _ string) (Session, error) { return open(server), nil },
		Generate: func(random *rand.Rand) (s Scenario) {
			for range 30 {
				s.Steps = append(s.Steps,
					NewStep("add", Sometimes(random, 2, "a=true"), Sometimes(random, 2, "b=true"), "c=true"))
			}
			s.Steps = append(s.Steps, NewStep("count"))
			return s
		},
	}
	return &explorer{suite: suite, reference: &runner{suite: suite, server: &Server{Real: true}},
		flotilla: &runner{suite: suite, server: &Server{}}}
}

func TestADifferenceIsFoundAndShrunk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newExplorer(func(server *Server) Session { return &counter{faulty: !server.Real} })
		found := e.confirmed(t.Context(), e.suite.generate(1))
		if found.outcome != differs {
			t.Fatalf("%+v", found)
		}
		want := "== seed-1\nadd a=true b=true\n  = ok\ncount\n  = 1\n"
		if got := e.shrunk(t.Context(), found).scenario.String(); got != want {
			t.Errorf("got:\n%s", got)
		}
		e.suite.Explain = func(Difference) string { return "known" }
		if got := e.confirmed(t.Context(), e.suite.generate(1)).outcome; got != kept {
			t.Errorf("an explained difference is %s", got)
		}
	})
}

func TestOutcomes(t *testing.T) {
	for want, open := range map[outcome]func(server *Server, run int) Session{
		same: func(server *Server, _ int) Session {
			if server.Real {
				return &counter{}
			}
			return &counter{delay: 2 * time.Second}
		},
		unstable:     func(_ *Server, run int) Session { return &counter{count: run} },
		intermittent: func(_ *Server, run int) Session { return &counter{faulty: run == 2} },
	} {
		synctest.Test(t, func(t *testing.T) {
			var runs atomic.Int64
			e := newExplorer(func(server *Server) Session { return open(server, int(runs.Add(1))) })
			if got := e.confirmed(t.Context(), e.suite.generate(1)); got.outcome != want {
				t.Errorf("got %s, want %s", got.outcome, want)
			}
		})
	}
}

func TestReplayFailsOnADifference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newExplorer(func(server *Server) Session { return &counter{faulty: !server.Real} })
		trace, err := e.reference.recordStable(t.Context(), e.suite.generate(1))
		if err != nil {
			t.Fatal(err)
		}
		if err := e.reference.reproduce(t.Context(), trace, t.Log); err != nil {
			t.Errorf("the real server: %v", err)
		}
		if err := e.flotilla.replay(t.Context(), trace, func(Difference) {}); err == nil {
			t.Error("the faulty server passed")
		}
	})
}

func TestTheListAndTheTracesAgree(t *testing.T) {
	scenarios, err := parse(sample)
	if err != nil {
		t.Fatal(err)
	}
	files := []traceFile{{scenarios: scenarios}}
	entry := func(id, reason string) keptDifference {
		return keptDifference{ID: id, Page: "p.md", Subject: "s", Real: "r", Flotilla: "f", Reason: reason}
	}
	if err := checkList([]keptDifference{entry("order", "It is safer")}, files); err != nil {
		t.Error(err)
	}
	for want, list := range map[string][]keptDifference{
		"which is not in":       nil,
		"and a reason":          {entry("order", "")},
		"is no reason":          {entry("order", "Not implemented")},
		"either a golden trace": {entry("order", "It is safer"), entry("other", "It is safer")},
	} {
		if err := checkList(list, files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
