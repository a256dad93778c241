package logcmd

import (
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
	"github.com/flotilla-log/flotilla/proto/record"
)

// decodeLimitBytes bounds what one record batch may become when it is decompressed.
const decodeLimitBytes = 256 << 20

func fromRecord(topic string, partition int32, r *record.Record) *recordcmd.Consumed {
	c := &recordcmd.Consumed{
		Topic: topic, Partition: partition, Offset: int64(r.Offset), TimestampMs: r.Timestamp, Key: r.Key, Value: r.Value,
	}
	c.Headers = r.Headers
	return c
}
