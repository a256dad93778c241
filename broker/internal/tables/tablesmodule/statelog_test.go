package tablesmodule

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/tables/commit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
)

func TestInterruptionsAreLoggedOnce(t *testing.T) {
	var out strings.Builder
	states := stateLog{log: hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true})}
	w := newWorld(t, "orders", false)
	expect := func(want string) {
		t.Helper()
		out.Reset()
		states.note(w.view())
		states.note(w.view())
		if got := out.String(); !strings.HasPrefix(got, want) || strings.Count(got, "\n") != min(len(want), 1) {
			t.Errorf("logged %q, want %q", got, want)
		}
	}
	expect("")
	w.commit(10)
	expect("")
	w.publish(commit.Progress{Problem: "the store is down"}, false)
	expect("")
	w.commit(20)
	expect("[INFO]  a table is running again: topic=orders")
	w.base.topic = nil
	expect(`[INFO]  a table is detached: topic=orders reason="its topic was deleted"`)
	w.createTopic(2)
	w.settle()
	expect("[ERROR] a table has stopped: topic=orders reason=")
}

func TestWarningNamesALimitThatRefusesProducers(t *testing.T) {
	w := newWorld(t, "orders", false)
	w.commit(10)
	w.createTopic(2)
	w.settle()
	const refusal = "producers are refused while a partition is 5000 bytes ahead"
	for _, test := range []struct {
		limit, policy string
		refuses       bool
	}{{"-1", "reject", false}, {"5000", "reject", true}, {"5000", "skip", false}} {
		w.base.topic.Settings[settings.MaxBacklogKey] = test.limit
		w.base.topic.Settings[settings.BacklogPolicyKey] = test.policy
		if got := w.view().warning(); !strings.Contains(got, "is stopped") || strings.Contains(got, refusal) != test.refuses {
			t.Errorf("%+v: the warning is %q", test, got)
		}
	}
}
