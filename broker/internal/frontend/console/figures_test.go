package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/overview"
)

// measured is a cluster of two brokers with the same known traffic. The rates of a real one depend on its speed.
type measured struct{ api.Broker }

func (measured) History(context.Context, api.HistoryRequest) (series []api.Series, _ error) {
	for measure, n := range map[api.Measure]int64{api.ProducedBytes: 1 << 20, api.ConsumedBytes: 3 << 10,
		api.ProducedRecords: 700, api.AppendTime: 4000, api.Refusals: 9, api.DiskFree: 25 << 30, api.DiskTotal: 100 << 30} {
		for id := range api.BrokerID(2) {
			series = append(series, api.Series{Broker: id, Name: "t", Measure: measure, Points: []int64{2 * n, n}})
		}
	}
	return series, nil
}

func (measured) Status(context.Context) (api.ClusterStatus, error) {
	return api.ClusterStatus{Topics: 1, Partitions: 7, Brokers: []api.BrokerStatus{{State: api.BrokerAlive, Leaders: 3,
		Replicas: 7, Load: &api.BrokerLoad{BytesIn: 5 << 20, BytesOut: 12 << 20}}, {ID: 1, State: api.BrokerAlive}}}, nil
}

func (measured) ListTopics(context.Context, bool) ([]api.TopicSummary, error) {
	return []api.TopicSummary{{Name: "t"}}, nil
}

func (measured) DescribeTopic(context.Context, string) (api.TopicDescription, error) {
	var p api.PartitionDescription
	p.LogStart, p.HighWatermark, p.SizeBytes = 100, 1100, 4<<20
	return api.TopicDescription{Name: "t", Partitions: []api.PartitionDescription{p, p}}, nil
}

func (measured) AuthorizedOperations(api.ResourceType, string) api.Operations { return 0 }

func TestRatesAndSizes(t *testing.T) {
	for name, figures := range map[string][]string{
		"cluster": {"1 topic · 7 partitions", "Produced<b>2.0 MiB/s", "peak 4.0 MiB/s", "Consumed<b>6.0 KiB/s",
			"p99<b>4 ms", "requests<b>18/s", "Leaders</dt><dd>3<", "Replicas</dt><dd>7<", "In</dt><dd>5.0 MiB/s",
			"Out</dt><dd>12 MiB/s", "Out</dt><dd>–", "75 GiB (75%) used, 25 GiB free"},
		"topics": {`2.0 MiB/s</td><td class="n">6.0 KiB/s</td><td class="n wide">2,000</td><td class="n">8.0 MiB<`},
		"topic": {"at most <b>2,000</b> records", "<b>8.0 MiB</b>", "Produced<b>2.0 MiB/s", "produced<b>1,400/s",
			"Consumed<b>6.0 KiB/s"},
	} {
		p := pages[slices.IndexFunc(pages, func(p page) bool { return p.template == name })]
		q := &request{Request: httptest.NewRequest(http.MethodGet, "/?name=t", nil), broker: measured{}, who: api.Anonymous}
		data, _, err := p.look(q)
		_, body := new(Console).render(q, p, data, err)
		for _, figure := range figures {
			if !strings.Contains(string(body), figure) {
				t.Fatalf("want %q in:\n%s", figure, body)
			}
		}
	}
}

func TestFindings(t *testing.T) {
	st, _ := measured{}.Status(t.Context())
	notices := slices.Repeat([]overview.Concern{{What: "idle"}}, 5)
	if f := findingsOf(&st, notices); f.Urgent != 0 || f.Summary != "All 2 brokers are healthy" || len(f.Folded) != 2 {
		t.Errorf("only notices: %+v", f)
	}
	st.Problems = []api.PartitionProblem{{Problem: "moving: voters are 1, wants 0"}}
	f := findingsOf(&st, append(notices, overview.Concern{What: "stuck", Urgent: true}))
	if f.Shown[0].What != "stuck" || f.Summary != "Cluster changes are in progress, and action is needed on 1 item" {
		t.Errorf("a move and a stuck group: %+v", f)
	}
}

func TestShownTimesCanBeTyped(t *testing.T) {
	for _, ms := range []int64{0, 1_800_000_000_123, 1_800_000_000_123_456} {
		if got, err := parseTime(timeOf(ms)); got != ms || err != nil {
			t.Errorf("%s is read as %d, %v; want %d", timeOf(ms), got, err, ms)
		}
	}
	for text, warns := range map[string]bool{"2026-01-31": true, "2026-01-31 15:04": true, "-1h": false,
		"2026-01-31 15:04:05.123 +01:00": false, "2026-01-31 15:04 UTC": false} {
		if got := timeWarning(text); (got != "") != warns {
			t.Errorf("%s: %q", text, got)
		}
	}
}

func TestRefusalsNeedAction(t *testing.T) {
	f := findingsOf(&api.ClusterStatus{Warnings: []string{"another", "broker 2 has refused requests: no room"}}, nil)
	if !strings.HasSuffix(f.Summary, "action is needed on 1 item") || !strings.Contains(f.Shown[0].What, "no room") {
		t.Errorf("%+v", f)
	}
}
