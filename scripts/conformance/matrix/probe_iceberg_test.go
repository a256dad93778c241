package matrix

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/scripts/internal/iceberg"
)

func icebergStates() []*state {
	t, u := &icebergTable{topic: "iceberg-table"}, &icebergTable{topic: "iceberg-upserts", upsert: true}
	return []*state{{name: "table in the built-in catalog (a restored or promoted cluster builds its own from the log)",
		id: t.topic, declare: t.declare, check: t.check},
		{name: "upsert table in the built-in catalog", id: u.topic, declare: u.declare, check: u.check}}
}

// icebergTable requires a table to take new records, and to have exactly those of the log. In an upgrade the topic
// comes first, and gets its table once the feature level has risen.
type icebergTable struct {
	topic string
	// upsert leaves only the latest record of each key.
	upsert       bool
	enabled      bool
	acknowledged []string
}

// errHalted means that a table will take no further record by itself.
var errHalted = errors.New("it needs an operator")

// declare accepts a halted table, which an earlier topic may have left. The next check reports it.
func (t *icebergTable) declare(s *session) error {
	if _, err := createGRPCTopic(s, t.topic, nil); err != nil {
		return err
	}
	if err := t.check(s); !errors.Is(err, errHalted) {
		return err
	}
	return nil
}

func (t *icebergTable) check(s *session) error {
	c, err := s.grpc()
	if err != nil {
		return err
	}
	if err := t.enable(s, c); err != nil {
		return err
	}
	last, err := t.send(s, c)
	if err != nil || !t.enabled {
		return err
	}
	records, err := t.readLog(s, c, last)
	if err != nil {
		return err
	}
	catalog := s.rest("iceberg", "/v1")
	err = eventually(s.ctx, func(context.Context) error { return t.compare(s, c, catalog, records) })
	if err == nil && t.upsert { // The next operation may interrupt it, and the next check requires its end.
		_, err = c.Admin().ReconvertTable(s.ctx, t.topic)
	}
	return err
}

// enable does nothing while the feature level has no tables.
func (t *icebergTable) enable(s *session, c *client.Client) error {
	if t.enabled {
		return nil
	}
	level, settings := feature.Tables, map[string]string{"iceberg.mode": "raw", "iceberg.commit.ms": "500"}
	if t.upsert {
		level, settings["iceberg.upsert"] = feature.TableUpserts, "true"
	}
	status, err := s.cluster.admin.Status(s.ctx)
	if err != nil || status.FeatureLevel < int32(level) {
		return err
	}
	_, err = c.Admin().AlterTopic(s.ctx, t.topic, settings, nil)
	t.enabled = err == nil
	return err
}

// send writes two records to each partition, and returns them. One has a new key, and one the same key each time.
func (t *icebergTable) send(s *session, c *client.Client) (records []*client.Record, _ error) {
	partitions, err := c.Partitions(s.ctx, t.topic)
	if err != nil {
		return nil, err
	}
	p, err := c.NewProducer(client.WithPartitioner(client.Manual()))
	if err != nil {
		return nil, err
	}
	s.onClose(func() error { return p.Close(s.ctx) })
	for partition := range partitions {
		var pair []*client.Record
		for _, key := range []string{unique(), fmt.Sprint(partition)} {
			pair = append(pair,
				&client.Record{Topic: t.topic, Partition: partition, Key: []byte(key), Value: []byte(unique())})
		}
		if err := p.Produce(s.ctx, pair...); err != nil {
			return nil, err
		}
		records = append(records, pair...)
		t.acknowledged = append(t.acknowledged, string(pair[0].Value), string(pair[1].Value))
	}
	return records, nil
}

// readLog reads each partition until it has found its last record, and returns the rows that the table must have.
func (t *icebergTable) readLog(s *session, c *client.Client, last []*client.Record) (log []iceberg.Row, _ error) {
	k, err := c.NewConsumer(client.WithReadCommitted())
	if err != nil {
		return nil, err
	}
	s.onClose(k.Close)
	if err := k.AssignTopic(s.ctx, t.topic, client.Earliest()); err != nil {
		return nil, err
	}
	found, latest := map[string]bool{}, map[string]iceberg.Row{}
	for slices.ContainsFunc(last, func(r *client.Record) bool { return !found[string(r.Value)] }) {
		records, err := k.Poll(s.ctx)
		if err != nil {
			return nil, err
		}
		for _, r := range records {
			log = append(log, iceberg.Row{Partition: r.Partition, Offset: r.Offset, Value: string(r.Value)})
			found[string(r.Value)] = true
			latest[string(r.Key)] = log[len(log)-1]
		}
	}
	for _, value := range t.acknowledged {
		if !found[value] {
			return nil, fmt.Errorf("the log lacks the acknowledged record %s", value)
		}
	}
	if t.upsert {
		return slices.Collect(maps.Values(latest)), nil
	}
	return log, nil
}

func (t *icebergTable) compare(s *session, c *client.Client, catalog restClient, records []iceberg.Row) error {
	d, err := c.Admin().DescribeTable(s.ctx, t.topic)
	if err != nil {
		return err
	}
	if d.State == "stopped" || d.State == "detached" {
		return fmt.Errorf("the table is %s, so %w: %s", d.State, errHalted, d.Reason)
	}
	if r := d.Reconversion; r.ID != "" && (r.Finished.IsZero() || r.Problem != "") {
		return notYet{fmt.Errorf("the reconversion has not succeeded: %+v", r)}
	}
	var loaded iceberg.Table
	var rows []iceberg.Row
	err = catalog.call(s.ctx, "GET /namespaces/"+d.Namespace+"/tables/"+d.Name, "", &loaded)
	if err == nil {
		rows, err = loaded.Rows()
	}
	if unless("status 404", err) != nil { // The first commit creates the table.
		return err
	}
	err = iceberg.Compare(rows, records) // A table lags behind its log.
	if err != nil {
		return notYet{fmt.Errorf("the table is %s (%q): %w", d.State, d.Reason, err)}
	}
	return nil
}
