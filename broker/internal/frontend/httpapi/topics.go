package httpapi

import (
	"math"
	"net/http"
	"net/url"

	"github.com/flotilla-log/flotilla/broker/api"
)

var topicFields = []string{"name", "partitions", "replication_factor", "settings"}

func (q *request) listTopics() error {
	topics, err := q.broker.ListTopics(q.ctx, false)
	if err != nil {
		return err
	}
	list := make([]object, len(topics))
	for i, t := range topics {
		list[i] = object{"name": t.Name, "partitions": t.Partitions, "replication_factor": t.ReplicationFactor,
			"queue": t.Queue}
	}
	return q.reply(http.StatusOK, object{"topics": list})
}

func (q *request) createTopic() error {
	req := api.CreateTopicRequest{Settings: map[string]string{}}
	_, err := q.items(settingsBytesMax, 1, func(it *item) error {
		f := it.fields(topicFields)
		f.require("name")
		req.Name, req.Partitions = string(f.text("name")), int32(f.number("partitions", 0, 1, math.MaxInt32))
		req.ReplicationFactor = int16(f.number("replication_factor", 0, 1, math.MaxInt16))
		for _, m := range f.list("settings", "{", "an object") {
			req.Settings[string(unquote(m.name))] = string(unquote(m.value))
		}
		return f.err
	})
	if err != nil {
		return err
	}
	t, err := q.broker.CreateTopic(q.ctx, req)
	if err != nil {
		return problemOf(err).in(map[api.Code]string{
			api.CodeInvalidTopic: "name", api.CodeInvalidPartitions: "partitions",
			api.CodeInvalidReplicationFactor: "replication_factor", api.CodeInvalidConfig: "settings",
		}[api.CodeOf(err)])
	}
	q.w.Header().Set("Location", "/v1/topics/"+url.PathEscape(t.Name))
	return q.reply(http.StatusCreated, topicJSON(t))
}

func (q *request) describeTopic() error {
	t, err := q.broker.DescribeTopic(q.ctx, q.PathValue("topic"))
	if err != nil {
		return err
	}
	return q.reply(http.StatusOK, topicJSON(t))
}

func topicJSON(t api.TopicDescription) object {
	settings, partitions := object{}, make([]object, len(t.Partitions))
	for _, s := range t.Settings {
		if !s.IsDefault {
			settings[s.Key] = s.Value
		}
	}
	for i, p := range t.Partitions {
		partitions[i] = object{"partition": p.Partition, "leader": p.Leader, "replicas": p.Replicas,
			"start_offset": p.LogStart, "end_offset": p.HighWatermark, "size_bytes": p.SizeBytes}
	}
	return object{"name": t.Name, "replication_factor": t.ReplicationFactor, "settings": settings,
		"partitions": partitions}
}
