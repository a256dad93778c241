package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

// pendingMax bounds the records of a request whose delivery reports are not written yet.
const pendingMax = 256

var (
	v3Fields       = []string{"partition_id", "headers", "key", "value", "timestamp"}
	v3HeaderFields = []string{"name", "value"}
)

func (q *request) clusterID() string { return q.broker.Metadata([]string{}).ClusterID }

func (q *request) listClusters() error {
	return q.reply(http.StatusOK, object{"kind": "KafkaClusterList",
		"data": []object{{"kind": "KafkaCluster", "cluster_id": q.clusterID()}}})
}

// producerV3 serves one request of Confluent's REST API v3. Each record succeeds or fails by itself.
type producerV3 struct {
	*request
	readable bool // Avro values are in readable JSON
	// These are renewed every second, because a stream can outlast changes of the topic and its schemas.
	target    api.TopicMetadata
	limit     int
	keyless   int32
	codecs    map[schemaChoice]*codec
	refreshed time.Time
}

// receipt is the outcome of a record. done is closed when the other fields are set.
type receipt struct {
	done   chan struct{}
	report object
	err    error
}

func (q *request) produceV3() error {
	if id := q.clusterID(); q.PathValue("cluster") != id {
		return refuse(http.StatusNotFound, "there is no cluster %.60q: this is cluster %s", q.PathValue("cluster"), id)
	}
	p := &producerV3{request: q, readable: q.choice("readable", "false", "true") == "true"}
	if q.queryErr != nil {
		return q.queryErr
	}
	if err := p.refresh(); err != nil {
		return err
	}
	if q.ContentLength < 0 {
		return p.stream()
	}
	var records [][]byte
	text, err := q.items(bodyBytesMax, recordsMax, func(it *item) error {
		records = append(records, it.raw)
		return nil
	})
	if err != nil {
		return err
	}
	if len(records) > 1 {
		p.pipeline(func(pending chan<- *receipt) {
			for _, raw := range records {
				pending <- p.start(raw, func() {})
			}
		})
		return nil
	}
	r := p.start(records[0], func() {})
	if <-r.done; r.err != nil {
		refusal, _ := recordProblem(r.err)
		return refusal.of(text, 0, bytes.Index(text, records[0]))
	}
	return q.reply(http.StatusOK, r.report)
}

func (p *producerV3) refresh() (err error) {
	if time.Since(p.refreshed) < time.Second {
		return nil
	}
	if p.target, err = p.topic(); err == nil {
		p.limit, p.keyless = p.server.host.MaxBatchBytes(p.target.ID), anyPartition(p.target)
		p.codecs, p.refreshed = map[schemaChoice]*codec{}, time.Now()
	}
	return err
}

// pipeline writes the delivery reports in order, while produce starts further records.
func (p *producerV3) pipeline(produce func(pending chan<- *receipt)) {
	p.w.Header().Set("Content-Type", jsonType)
	pending := make(chan *receipt, pendingMax)
	var wg panics.WaitGroup
	wg.Go(func() {
		defer close(pending)
		produce(pending)
	})
	for r := range pending {
		if <-r.done; r.err != nil {
			refusal, _ := recordProblem(r.err)
			r.report = failureV3(refusal)
		}
		text, _ := json.Marshal(r.report) // it holds only strings and integers
		// Clients expect one chunk for each report. A failure ends the request's context.
		_ = p.send(append(text, "\r\n"...))
	}
	wg.Wait()
}

func failureV3(p *problem) object {
	code := cmp.Or(map[int]int{http.StatusUnauthorized: 40101, http.StatusForbidden: 40301}[p.status], p.status)
	return object{"error_code": code, "message": p.Error()}
}

func failedReceipt(err error) *receipt {
	r := &receipt{done: make(chan struct{}), err: err}
	close(r.done)
	return r
}

// start begins to store a record. It calls release when the record has left the memory.
func (p *producerV3) start(raw []byte, release func()) *receipt {
	server.Pause(p.ctx, p.broker.Throttled(api.UsesProduce)) // if the request has ended, Append refuses the record
	r := &receipt{done: make(chan struct{}), report: object{}}
	req, err := p.parse(raw, r.report)
	if err != nil {
		release()
		return failedReceipt(err)
	}
	anywhere.Append(p.ctx, p.broker, req, func(res api.AppendResult, err error) {
		if r.report["offset"], r.err = res.BaseOffset, err; res.LogAppendTime > 0 {
			r.report["timestamp"] = timeV3(res.LogAppendTime)
		}
		release()
		close(r.done)
	})
	return r
}

func timeV3(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// parse makes a batch of a record, and fills in its report.
func (p *producerV3) parse(raw []byte, report object) (req api.AppendRequest, err error) {
	if err := p.refresh(); err != nil {
		return req, err
	}
	f, partitions := fieldsOf(raw, v3Fields), len(p.target.Partitions)
	asked := f.number("partition_id", -1, 0, int64(partitions-1))
	// Confluent's report has no field for warnings. It shows the timestamp as it was read.
	r := record.Record{Timestamp: p.recordTime(&f, p.server.host.Now().UnixMilli(), &produceWarnings{})}
	for i, m := range f.list("headers", "[", "an array") {
		h := fieldsOf(m.value, v3HeaderFields)
		h.require("name")
		r.Headers = append(r.Headers, record.HeaderField{Key: string(h.text("name")), Value: h.binary("value")})
		f.note(fmt.Sprintf("headers[%d]", i), h.err)
	}
	if r.Key, r.Value = p.data(&f, "key", report), p.data(&f, "value", report); f.err != nil {
		return req, f.err
	}
	builder := record.NewBuilder(record.BuilderOptions{MaxBytes: p.limit})
	if builder.Append(r) != nil {
		return req, recordTooLarge(p.limit)
	}
	req.Topic, req.TopicID = p.target.Name, bytes.Clone(p.target.ID[:])
	req.Partition = partitionFor(asked, r.Key, &p.target, p.keyless)
	maps.Copy(report, object{"error_code": http.StatusOK, "cluster_id": p.PathValue("cluster"), "topic_name": req.Topic,
		"partition_id": req.Partition, "timestamp": timeV3(r.Timestamp)})
	req.Batch, err = builder.Take()
	return req, err
}
