package httpapi

import (
	"math"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
)

// commitsMax bounds the offsets of a request.
const commitsMax = 10_000

var offsetFields = []string{"topic", "partition", "offset", "metadata"}

func (q *request) commitOffsets() error {
	var offsets []api.OffsetCommit
	_, err := q.items(settingsBytesMax, commitsMax, func(it *item) error {
		f := it.fields(offsetFields)
		f.require("topic", "partition", "offset")
		o := api.OffsetCommit{LeaderEpoch: -1, Metadata: string(f.text("metadata"))}
		o.Topic, o.Partition = string(f.text("topic")), int32(f.number("partition", 0, 0, math.MaxInt32))
		o.Offset = record.Offset(f.number("offset", 0, 0, math.MaxInt64))
		offsets = append(offsets, o)
		return f.err
	})
	if err == nil {
		err = anywhere.Commit(q.ctx, q.broker, q.PathValue("group"), offsets)
	}
	if api.CodeOf(err) == api.CodeUnknownMember {
		return api.Errorf(api.CodeGroupNotEmpty, "group %q has members, and only they may commit", q.PathValue("group"))
	} else if err != nil {
		return err
	}
	reply := object{"committed": len(offsets)}
	warnings := q.checkCommits(offsets)
	if len(warnings) > 0 {
		reply["warnings"] = warnings
	}
	return q.reply(http.StatusOK, reply)
}

func (q *request) listOffsets() error {
	offsets, err := q.broker.FetchOffsets(q.ctx, q.PathValue("group"), nil)
	if err != nil {
		return err
	}
	list := make([]object, len(offsets))
	for i, o := range offsets {
		list[i] = object{"topic": o.Topic, "partition": o.Partition, "offset": o.Offset, "metadata": o.Metadata}
	}
	return q.reply(http.StatusOK, object{"offsets": list})
}
