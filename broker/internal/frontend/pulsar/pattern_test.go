package pulsar

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
)

var orders = admin.Name{Tenant: "t", Namespace: "n", Local: "orders"}

func TestPatterns(t *testing.T) {
	for text, want := range map[string]bool{"persistent://t/n/ord.*": true, `\Qpersistent://t/n/orders\E`: true,
		"t/n/(order|orders)": true, "t/n/o.*?": true, "t/n/order": false, "n/orders": false,
		`t/n/\p{L}{1,2}d\p{L}+`: true, "^t/n/orders$": true, "x|(?i)T/N/.*": true} {
		if p, err := compilePattern(text); err != nil || p.matches(orders) != want {
			t.Errorf("%s: want %t, error %v", text, want, err)
		}
	}
	for _, text := range []string{"t/n/(?!a).*", "t/n/[a-z&&[^b]]", "t/n/(abc){1000}", strings.Repeat("a", 513)} {
		if _, err := compilePattern(text); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}

func TestWorstAnchoredPattern(t *testing.T) {
	text := "^" + strings.Repeat("(", 200) + `\pL` + strings.Repeat(")", 200) + "$"
	pooltest.CheckCharge(t, func() (any, int64) {
		var kept []pattern
		var charged int64
		for range 50 {
			p, err := compilePattern(text)
			if err != nil {
				t.Fatal(err)
			}
			kept = append(kept, p)
			charged += int64(watcherBytes + patternElementBytes*p.size)
		}
		return kept, charged
	})
}

func TestHashIsThatOfTheJavaClient(t *testing.T) {
	if got := hashTopics([]string{"b", "a"}); got != "3ae8eccf" {
		t.Errorf("got %s", got)
	}
}

func FuzzPattern(f *testing.F) {
	f.Add("persistent://t/n/(a|b){3,}.*")
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := compilePattern(text); err == nil {
			p.matches(orders)
			if p.size < 1 || p.size > patternSizeMax {
				t.Fatalf("accepted with size %d", p.size)
			}
		}
	})
}

func TestWatchersLeaveMemoryForOtherUsers(t *testing.T) {
	ws, ada, bob := newWatchers(1000), api.Principal{Name: "ada"}, api.Principal{Name: "bob"}
	if first, second := ws.charge(ada, 250), ws.charge(bob, 50); first != 1 || second != 0.6 {
		t.Errorf("the users have %v and %v of their shares", first, second)
	}
	ws.charge(ada, -250)
	if left := ws.charge(bob, -50); left != 0 || len(ws.byUser)+len(ws.byTenant) > 0 {
		t.Errorf("%v is left, of %v", left, ws.byUser)
	}
}
