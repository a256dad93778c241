package matrix

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"testing"

	"github.com/flotilla-log/flotilla/client"
)

// checkFigures compares each statistic of the topic with the model. Some are sampled, so all are polled.
func (g *gapTopic) checkFigures(stage string) {
	for name, check := range map[string]func(*session) error{
		"group lag": g.groupLag, "queue counts": g.queueCounts, "readers": g.readerBacklogs, "table": g.tableRows,
		"Pulsar": g.pulsarStatistics, "console": g.consoleFigures,
		"metrics": g.metrics, "stream": g.streamLength,
	} {
		g.t.Run(stage+"/"+name, func(t *testing.T) {
			must(t, g.eventually(g.cluster.context(), func(s *session) error { return polled(check(s)) }))
		})
	}
	g.t.Run(stage+"/relative positions", func(t *testing.T) {
		must(t, g.eventually(g.cluster.context(), g.relativePositions))
	})
}

func (g *gapTopic) groupLag(s *session) error {
	d, err := g.cluster.admin.DescribeGroup(s.ctx, standing+"-group")
	if err != nil || len(d.Offsets) != 1 {
		return cmp.Or(err, expect("number of offsets", len(d.Offsets), 1))
	}
	return expect("lag", d.Offsets[0].Lag, len(g.retained))
}

func (g *gapTopic) queueCounts(s *session) error {
	ch, err := s.amqp091("/")
	if err != nil {
		return err
	}
	declared, err := ch.QueueDeclarePassive(standing, true, false, false, false, nil)
	if err != nil {
		return err
	}
	var got struct{ Messages int }
	err = s.rest("rabbitmq-http", "/api").call(s.ctx, "GET /queues/%2F/"+standing, "", &got)
	return errors.Join(err, expect("count in queue.declare-ok", declared.Messages, len(g.retained)),
		expect("count in the management API", got.Messages, len(g.retained)))
}

func (g *gapTopic) streamLength(s *session) error {
	ch, err := s.amqp091("/")
	if err != nil {
		return err
	}
	declared, err := ch.QueueDeclarePassive(crossingTopic, true, false, false, false, nil)
	return errors.Join(err, expect("length", declared.Messages, len(g.retained)))
}

func (g *gapTopic) readerBacklogs(s *session) error {
	list, err := g.cluster.admin.ListReaders(s.ctx, crossingTopic, "")
	if err != nil || len(list.Unavailable) > 0 {
		return cmp.Or(err, expect("unavailable readers", list.Unavailable, "[]"))
	}
	got := map[string]int64{}
	for _, r := range list.Readers {
		if r.Name == standing || r.Name == standing+"-group" || r.Kind == "iceberg-table" {
			got[r.Kind] = r.Backlog
		}
		if r.Backlog > int64(g.written) {
			return fmt.Errorf("a reader has too large a backlog: %+v", r)
		}
	}
	n := len(g.retained)
	return expect("backlogs", got, map[string]int{"consumer-group": n, "subscription": n, "pulsar-subscription": n,
		"mqtt-session": n, "iceberg-table": 0})
}

func (g *gapTopic) tableRows(s *session) error {
	table, err := g.cluster.admin.DescribeTable(s.ctx, crossingTopic)
	return errors.Join(err, expect("rows", table.Rows, g.written), expect("missed offsets", table.MissedOffsets, 0))
}

func (g *gapTopic) pulsarStatistics(s *session) error {
	var got struct {
		Subscriptions                        map[string]struct{ MsgBacklog int }
		NumberOfEntries, EntriesAddedCounter int
		EntryID                              int64
	}
	for _, path := range []string{"stats", "internalStats", "lastMessageId"} {
		if err := s.pulsarAdmin(crossingTopic).call(s.ctx, "GET /"+path, "", &got); err != nil {
			return err
		}
	}
	last := int64(-1)
	if n := len(g.retained); n > 0 {
		last = g.retained[n-1].Offset
	}
	return errors.Join(expect("backlog", got.Subscriptions[standing].MsgBacklog, len(g.retained)),
		expect("entries", got.NumberOfEntries, len(g.retained)), expect("entries added", got.EntriesAddedCounter, g.written),
		expect("last message ID", got.EntryID, last))
}

// pulsarSkip cannot be repeated.
func (g *gapTopic) pulsarSkip(s *session) error {
	api := s.pulsarAdmin(crossingTopic)
	if err := api.call(s.ctx, "POST /subscription/skipping/skip/3", "", nil); err != nil {
		return err
	}
	var got struct {
		Subscriptions map[string]struct{ MsgBacklog int }
	}
	err := api.call(s.ctx, "GET /stats", "", &got)
	return errors.Join(err, expect("backlog", got.Subscriptions["skipping"].MsgBacklog, len(g.retained)-3))
}

// relativePositions goes back three records from the end, with a position and with a shift of a group.
func (g *gapTopic) relativePositions(s *session) error {
	if len(g.retained) == 0 {
		return nil
	}
	admin, want := g.cluster.admin, g.retained[len(g.retained)-3].Offset
	listed := admin.ListOffsets(s.ctx, map[client.TopicPartition]client.Position{gapPartition: client.FromEnd(3)})
	req := client.ResetRequest{Group: "shifted", Topics: []string{crossingTopic}, To: client.ToPosition(client.Latest())}
	if _, err := admin.ResetOffsets(s.ctx, req); err != nil {
		return err
	}
	req.To = client.ByShift(-3)
	resets, err := admin.ResetOffsets(s.ctx, req)
	if err != nil {
		return err
	}
	return cmp.Or(listed[gapPartition].Err, expect("position", listed[gapPartition].Offset, want),
		expect("shifted offset", resets[0].To, want))
}

// page gets a path from the port of the console and the metrics, with the user's certificate.
func (s *session) page(path string) (string, error) {
	config := s.certificate.Clone()
	config.ServerName = "127.0.0.1"
	transport := &http.Transport{TLSClientConfig: config}
	s.release(transport.CloseIdleConnections)
	req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "https://"+s.cluster.MetricsAddr(s.broker)+path, nil)
	if err != nil {
		return "", err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	return string(text), errors.Join(err, expect("status of "+path, resp.StatusCode, http.StatusOK))
}

// submatches returns the first group of each match.
func submatches(pattern, text string) (list []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		list = append(list, m[1])
	}
	return list
}

func (g *gapTopic) consoleFigures(s *session) error {
	topic, err := s.page("/topic?name=" + crossingTopic)
	if err != nil {
		return err
	}
	records, err := s.page("/records?from=newest&topic=" + crossingTopic)
	return errors.Join(err, expect("count", submatches(`<b>([^<]*)</b> records<`, topic), []int{len(g.retained)}),
		expect("number of newest records", len(submatches(`class="value">(message-)`, records)), len(g.retained)))
}

func (g *gapTopic) metrics(s *session) error {
	text, err := s.page("/metrics")
	n := len(g.retained)
	return errors.Join(err,
		expect("lag", submatches(`flotilla_consumergroup_lag{.*"standing-group".*} (.*)`, text), []int{n}),
		expect("backlogs", submatches(`flotilla_reader_backlog_messages{.*"standing".*} (.*)`, text), []int{n, n}))
}
