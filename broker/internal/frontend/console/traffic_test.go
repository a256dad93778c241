package console

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/metrics"
)

type (
	clientOperations = clients.Operations
	loadOperations   = hotspots.Operations
)

// metered is a broker with a topic, a queue and a group, all named t. Its history comes from a broker's own counters,
// which are sampled by the test's clock.
type metered struct {
	measured
	readers.Operations
	clientOperations
	loadOperations
	storage.Admin
	set *metrics.Set
}

// newMetered takes 40 records and 20 KiB in each second, and delivers 3 KiB. The group's lag grows by 20 a second.
func newMetered() metered {
	const seconds = int(api.HistoryStep / time.Second)
	set, now := metrics.New("test"), time.Unix(1_800_000_000, 0)
	for step := range 5 {
		set.Topic("t").Acknowledged(40*seconds, 20<<10*seconds, time.Millisecond)
		set.Topic("t").Fetched(6*seconds, 3<<10*seconds)
		now = now.Add(api.HistoryStep)
		set.Remember(now, metrics.Disk{},
			[]metrics.Lag{{Group: "t", Topic: "t", Records: int64(20 * seconds * step), Time: 30 * time.Second}})
	}
	return metered{set: set}
}

func (m metered) History(_ context.Context, req api.HistoryRequest) ([]api.Series, error) {
	return m.set.History(req), nil
}

func (metered) ListTopics(context.Context, bool) ([]api.TopicSummary, error) {
	return []api.TopicSummary{{Name: "t", Partitions: 1, ReplicationFactor: 3}}, nil
}

func (metered) DescribeTopic(context.Context, string) (api.TopicDescription, error) {
	return api.TopicDescription{Name: "t", ReplicationFactor: 3,
		Settings: []api.TopicSetting{{Key: "cleanup.policy", Value: "delete"}, {Key: "retention.bytes", Value: "1073741824"}},
		Partitions: []api.PartitionDescription{
			{Leader: 2, Replicas: []api.BrokerID{2, 3, 1}, LogStart: 100, HighWatermark: 1000, SizeBytes: 450 << 10}}}, nil
}

func (metered) DescribeTopicStorage(context.Context, string) (storage.TopicStatus, error) {
	sizes := storage.Sizes{LocalBytes: 150 << 10, RemoteBytes: 300 << 10, BacklogBytes: 50 << 10}
	return storage.TopicStatus{Partitions: map[int32]storage.Sizes{0: sizes}}, nil
}

func (metered) DescribeLoad(context.Context, string) ([]hotspots.Partition, error) {
	return []hotspots.Partition{{BytesIn: 19 << 10, Hot: true}}, nil
}

func (metered) ListOffsetAnywhere(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error) {
	return api.ListedOffset{}, errors.New("no keys")
}

func (metered) ListProducers(context.Context, clients.ProducersRequest) (clients.Producers, error) {
	p := clients.Producer{Protocol: "kafka", ClientID: "till", LastWriteMs: 1_800_000_000_000}
	p.Messages.PerSecond, p.Bytes.PerSecond = 39.96, 20<<10
	return clients.Producers{Producers: []clients.Producer{p}}, nil
}

func (metered) ListReaders(context.Context, readers.ListRequest) (readers.List, error) {
	r := readers.Reader{Kind: readers.Queue, Name: "t", Backlog: 870, AgeMs: 22_000, InFlight: 8, Clients: 2}
	return readers.List{Readers: []readers.Reader{r}}, nil
}

func (metered) ListStops(context.Context, readers.StopsRequest) (readers.Directory, error) {
	return readers.Directory{}, nil
}

func (metered) ReaderHistory(context.Context, readers.HistoryRequest) (readers.History, error) {
	return readers.History{Backlog: []int64{900, 1}, AgeMs: []int64{1, 1}, AcksPerSecond: []int64{9, 6}}, nil
}

func (metered) DescribeQueue(context.Context, string) (api.QueueDescription, error) {
	return api.QueueDescription{Name: "t", Lock: 45 * time.Second, Delay: time.Minute, DeadLetter: "d", Deliveries: 7}, nil
}

func (metered) CountMessages(context.Context, api.QueueRef) (api.QueueCounts, error) {
	return api.QueueCounts{Ready: 857, Locked: 8, Waiting: 2, Later: 3, Dead: 4,
		Oldest: time.Now().Add(-72 * time.Hour)}, nil
}

func (metered) BrowseMessages(context.Context, api.BrowseRequest) ([]api.Delivery, error) {
	m := api.Delivery{Count: 6}
	m.Offset, m.Timestamp = 130, 1_800_000_000_000
	return []api.Delivery{m}, nil
}

func (metered) ListGroups(context.Context) ([]api.GroupSummary, error) {
	return []api.GroupSummary{{Group: "t", State: "Stable", Members: 2}}, nil
}

func (metered) DescribeGroup(context.Context, string) (api.GroupDescription, error) {
	d := api.GroupDescription{Group: "t", State: "Stable", Members: []api.GroupMember{{MemberID: "a"}, {MemberID: "b"}},
		Offsets: []api.GroupOffset{{MemberID: "a", Lag: 250, LagTime: 30 * time.Second},
			{MemberID: "a", Lag: 100, LagTime: 12 * time.Second}, {MemberID: "b", Lag: 50, LagTime: 4 * time.Second}}}
	return d, nil
}

func TestFiguresOfKnownTraffic(t *testing.T) {
	const producer = "till kafka – – 40.0/s 20 KiB/s 2027-01-15T08:00:00.000Z"
	b, markup := newMetered(), regexp.MustCompile(`(<[^>]*>|\s)+`)
	for name, figures := range map[string][]string{
		"topics": {"t 20 KiB/s 3.0 KiB/s 900 150 KiB local 300 KiB remote 1.0 GiB a partition – 1 × 3"},
		"topic": {"900 records 150 KiB local 300 KiB remote 50 KiB upload backlog", "1 partition , replication factor 3",
			"Produced 20 KiB/s", "Records produced 40/s", "Consumed 3.0 KiB/s", producer, "870 22 s 8 2", "0 19 KiB/s",
			"0 2 2, 3, 1 100 1,000 450 KiB"},
		"queue": {"857 ready 8 in flight 5 delayed the oldest is 3 d old 4 being dead-lettered", "Backlog 870", "peak 900",
			"Oldest message 3 d", "Acknowledged 6/s", "peak 9/s", "Sent 40/s", producer,
			"0@130 2027-01-15T08:00:00.000Z ready 6", "acknowledge 45 s", "Delay 1 min", "Delivery limit 7"},
		"groups": {"t 30 s 400 grows by 1,200 a minute", "Stable 2"},
		"group": {"30 s behind, 400 records grows by 1,200 a minute Stable 2 members", "Lag in records 400",
			"Lag in time 30 s", "a 30 s 350 b 4 s 50", "100 12 s"},
	} {
		p := pages[slices.IndexFunc(pages, func(p page) bool { return p.template == name })]
		q := &request{Request: httptest.NewRequest(http.MethodGet, "/?name=t", nil), broker: b, who: api.Anonymous}
		data, _, err := p.look(q)
		_, body := new(Console).render(q, p, data, err)
		text := markup.ReplaceAllString(string(body), " ")
		for _, figure := range figures {
			if !strings.Contains(text, " "+figure+" ") {
				t.Errorf("the page %s lacks %q:\n%s", name, figure, text)
			}
		}
	}
}

// unmeasured has a group that has read one partition, while the leader of another does not answer.
type unmeasured struct{ metered }

func (unmeasured) DescribeGroup(context.Context, string) (api.GroupDescription, error) {
	return api.GroupDescription{Group: "t", Members: []api.GroupMember{{MemberID: "a"}},
		Offsets: []api.GroupOffset{{MemberID: "a"}, {MemberID: "a", Lag: -1, LagTime: api.LagTimeUnknown}}}, nil
}

func (unmeasured) History(context.Context, api.HistoryRequest) ([]api.Series, error) {
	points := []int64{0, 0, 0, -1}
	return []api.Series{{Name: "t", Measure: api.Lag, Points: points}, {Name: "t", Measure: api.LagTime, Points: points}},
		nil
}

func TestUnknownLagIsNotZero(t *testing.T) {
	markup := regexp.MustCompile(`(<[^>]*>|\s)+`)
	for figure, name := range map[string]string{" t – – ": "groups", " lag unknown ": "group", " a – – ": "group"} {
		p := pages[slices.IndexFunc(pages, func(p page) bool { return p.template == name })]
		q := &request{Request: httptest.NewRequest(http.MethodGet, "/?name=t", nil), broker: unmeasured{newMetered()},
			who: api.Anonymous}
		data, _, err := p.look(q)
		_, body := new(Console).render(q, p, data, err)
		if text := markup.ReplaceAllString(string(body), " "); !strings.Contains(text, figure) {
			t.Errorf("the page %s lacks %q:\n%s", name, figure, text)
		}
	}
}
