package harness

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// scripted is a server whose verb "act" takes some time, and whose verb "see" shows an answer after a delay.
type scripted struct {
	acting, delay time.Duration
	answer        string
}

func (scripted) Close() {}

func (s scripted) Do(call Call) []string {
	if call.Verb == "act" {
		call.Pause(s.acting)
		return nil
	}
	shown := time.Now().Add(s.delay)
	return call.Settle(func() []string {
		if time.Now().Before(shown) {
			return nil
		}
		return []string{s.answer}
	})
}

func TestOnlyAnExceededTimeLimitAllowsASecondAttempt(t *testing.T) {
	const limited = "within 1s\nact\nwait 2s"
	right, wrong := scripted{answer: "right"}, scripted{answer: "wrong"}
	slow := scripted{acting: 2 * time.Second, answer: "wrong"}
	for name, c := range map[string]struct {
		steps  string
		runs   []scripted // a further run would pass
		passes bool
	}{
		"late answer":           {"act", []scripted{{delay: 15 * time.Second, answer: "right"}}, true},
		"wrong answer":          {"act", []scripted{wrong}, false},
		"slow without a limit":  {"act\nwait 2s", []scripted{slow}, false},
		"slow before the limit": {"act\nwithin 1s", []scripted{slow}, false},
		"slow after the limit":  {"within 1s\nwait 2s\nact", []scripted{slow}, false},
		"wrong in time":         {limited, []scripted{wrong}, false},
		"wrong under the limit": {"within 1s", []scripted{wrong}, false},
		"lost under the limit":  {"within 1s", []scripted{{delay: time.Hour}}, false},
		"hang under the limit":  {limited, []scripted{{acting: time.Minute}}, false},
		"slow but right":        {limited, []scripted{{acting: 2 * time.Second, answer: "right"}}, true},
		"slow once":             {limited, []scripted{slow, right}, true},
		"slow, and then wrong":  {limited, []scripted{slow, wrong}, false},
		"slow twice":            {limited, []scripted{slow, slow}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			scenarios, err := parse("== s\n" + c.steps + "\nsee\n= right")
			if err != nil {
				t.Fatal(err)
			}
			runs, reports := 0, 0
			e := newExplorer(func(*Server) Session {
				runs++
				return append(c.runs, right)[runs-1]
			})
			err = e.flotilla.replay(t.Context(), scenarios[0], func(Difference) { reports++ })
			if (err == nil) != c.passes || runs != len(c.runs) || reports != runs-1 {
				t.Errorf("%s: %d runs and %d reports: %v", name, runs, reports, err)
			}
		})
	}
}

func TestAPassingReplayReportsItsSecondAttempt(t *testing.T) {
	*reportFlag = filepath.Join(t.TempDir(), "report")
	defer func() { *reportFlag = "" }()
	synctest.Test(t, func(t *testing.T) {
		scenarios, err := parse("== s\nwithin 1s\nact\nsee\n= right")
		if err != nil {
			t.Fatal(err)
		}
		next := scripted{acting: 2 * time.Second, answer: "expired"}
		e := newExplorer(func(*Server) Session {
			session := next
			next = scripted{answer: "right"}
			return session
		})
		err = e.flotilla.replay(t.Context(), scenarios[0], func(d Difference) { reportAttempt(t, "Server", d) })
		if err != nil {
			t.Error(err)
		}
	})
	const want = "step 3: see\n  want right\n  got  expired\n  steps 2 to 2 took 2s, and the scenario allows 1s\n"
	if text, err := os.ReadFile(*reportFlag); err != nil || !strings.HasSuffix(string(text), want) {
		t.Errorf("%v: %s", err, text)
	}
}

func TestSettleRecognisesAnAnswerThatIsQuoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newExplorer(func(*Server) Session { return scripted{answer: "a\uFFFD\x00"} })
		trace, err := e.reference.recordStable(t.Context(), Scenario{Steps: []Step{NewStep("see")}})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		err = e.flotilla.replay(t.Context(), trace, func(d Difference) { t.Error(d) })
		if took := time.Since(began); err != nil || took >= replayPatience {
			t.Errorf("after %v: %v", took, err)
		}
	})
}
