package console

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestContent(t *testing.T) {
	for in, want := range map[string]content{
		"":           {Kind: "text"},
		"calm\n sea": {Kind: "text", Short: "calm sea", Full: "calm\n sea", Size: 9},
		`{"a":9999999999999999999,"b":"<i>"}`: {Kind: "JSON", Short: `{"a":9999999999999999999,"b":"<i>"}`,
			Full: "{\n  \"a\": 9999999999999999999,\n  \"b\": \"<i>\"\n}", Size: 35},
		"\x00\xff": {Kind: "hex", Short: "00ff",
			Full: "00000000  00 ff                                             |..|\n", Size: 2},
	} {
		if got := contentOf([]byte(in)); got != want {
			t.Errorf("%q: %+v", in, got)
		}
	}
	if c := contentOf(nil); !c.Null {
		t.Errorf("nil: %+v", c)
	}
	if deep := contentOf([]byte(strings.Repeat("[", 5000) + strings.Repeat("]", 5000))); len(deep.Full) != 10_000 {
		t.Errorf("JSON that is 5,000 deep has %d bytes", len(deep.Full))
	}
	long := contentOf([]byte("x" + strings.Repeat("é", fullBytes)))
	if !long.Cut || long.Kind != "text" || len(long.Full) > fullBytes || !strings.HasSuffix(long.Full, "é") {
		t.Errorf("a long text: %d bytes, %s", len(long.Full), long.Kind)
	}
}

func TestTrends(t *testing.T) {
	for want, lag := range map[string][]int64{
		"": {5, 4, 3, 0}, "grows by 1,200 a minute": {0, 100, 200, 300, 400}, "catches up in 11 s": {500, 400, 300, 200},
		"stays": {500, 500, 500, 500},
	} {
		if got := trendOf(lag, time.Minute).Text; got != want {
			t.Errorf("%v: %q, not %q", lag, got, want)
		}
	}
}

// Some lag is always there between two commits.
func TestGroupsThatKeepUp(t *testing.T) {
	if got := trendOf([]int64{0, 100, 200, 300}, 3*time.Second); got.Grows || got.Text != "keeping up" {
		t.Errorf("%+v", got)
	}
}

// A broker that is away is one trouble, not one for each of its replicas.
func TestTroublesAreExplained(t *testing.T) {
	problem := func(topic string, partition int32, text string) api.PartitionProblem {
		return api.PartitionProblem{TopicPartition: api.TopicPartition{Topic: topic, Partition: partition}, Problem: text}
	}
	st := &api.ClusterStatus{
		Brokers: []api.BrokerStatus{{ID: 1, State: api.BrokerAlive}, {ID: 2, State: api.BrokerFailed, Replicas: 2}},
		Problems: []api.PartitionProblem{
			problem("a", 0, "1 of 3 replicas on failed broker 2"), problem("a", 1, "1 of 3 replicas on failed broker 2"),
			problem("a", 0, "no leader"), problem("b", 0, "no leader"),
			problem("b", 0, "moving: voters are 1,2, wants 1,3"), problem("b", 1, "something new"),
		},
	}
	troubles, notes := explain(st)
	if len(troubles) != 3 || len(notes) != 1 {
		t.Fatalf("troubles %+v, notes %+v", troubles, notes)
	}
	if one := troubles[0]; one.What != "Broker 2 is unreachable." || !strings.Contains(one.Next, "2 replicas") {
		t.Errorf("the broker: %+v", one)
	}
	if one := troubles[1]; strings.Join(one.Where, " ") != "a/0 b/0" || !strings.Contains(one.Next, "start broker 2") {
		t.Errorf("the leaders: %+v", one)
	}
	if one := troubles[2]; one.What != "Something new." || one.Next == "" {
		t.Errorf("what nobody has thought of: %+v", one)
	}
}

// The process of a failed broker may still exist. That of a broker that has left does not.
func TestAdviceForAbsentBrokers(t *testing.T) {
	for state, mayBeFrozen := range map[api.BrokerState]bool{api.BrokerFailed: true, api.BrokerLeft: false} {
		troubles, _ := explain(&api.ClusterStatus{Brokers: []api.BrokerStatus{{ID: 2, State: state}}})
		next := strings.ToLower(troubles[0].Next)
		if strings.Contains(next, "resume or restart its process") != mayBeFrozen ||
			!strings.Contains(next, "start it with its data directory") {
			t.Errorf("%+v", troubles[0])
		}
	}
}

func TestChartsFit(t *testing.T) {
	for _, n := range []int{0, 1, 2, 59, 60, 61, 180, 719, api.HistoryPoints} {
		points := make([]int64, n)
		for i := range points {
			points[i] = int64(i * i)
		}
		c := newChart("", points, inCount, "")
		if dots := strings.Count(c.Line, "L") + strings.Count(c.Line, "M"); dots > 181 || strings.Contains(c.Line, "-") ||
			n > 0 && !strings.Contains(c.Line, "M") {
			t.Errorf("%d points: %d dots: %s", n, dots, c.Line)
		}
	}
}

func TestCommandsAreQuoted(t *testing.T) {
	if got, want := command("group", "delete", "it's; rm -rf /"),
		`flotilla group delete 'it'\''s; rm -rf /'`; got != want {
		t.Errorf("%s, not %s", got, want)
	}
}

func TestLoginsLeadBack(t *testing.T) {
	for next, want := range map[string]string{"/topic?name=a": "/topic?name=a", "": "/", "//example.com": "/",
		"https://example.com": "/", `/\example.com`: "/"} {
		if got := ownPage(next); got != want {
			t.Errorf("%q leads to %q", next, got)
		}
	}
}

// Sessions are bounded, and the oldest goes first.
func TestSessions(t *testing.T) {
	var s sessions
	who := api.Session{Principal: api.Principal{Type: api.UserPrincipal, Name: "ada"}}
	first := s.begin(who)
	for len(s.byToken) < sessionsMax {
		s.begin(who)
	}
	second := s.begin(who)
	if _, ok := s.find(first); ok || len(s.byToken) != sessionsMax {
		t.Errorf("%d sessions, and the oldest is there: %t", len(s.byToken), ok)
	}
	if got, ok := s.find(second); !ok || got != who.Principal {
		t.Errorf("the newest: %v %t", got, ok)
	}
	if _, ok := s.find(""); ok {
		t.Error("no token is a session")
	}
	s.end(second)
	if _, ok := s.find(second); ok {
		t.Error("a session that was ended")
	}
}
