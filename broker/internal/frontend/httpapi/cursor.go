package httpapi

import (
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// partitionsMax bounds the partitions of one read, and so the length of a cursor.
const partitionsMax = 1024

// cursor is a reader's position: the beginning of the topic's ID, and the next offset of each partition in ascending
// order. As text it is TOPIC_PARTITION-OFFSET_..., which needs no escaping in a URL.
type cursor struct {
	topic     string
	positions []position
}

type position struct {
	partition int32
	offset    record.Offset
}

func topicTag(t api.TopicMetadata) string { return hex.EncodeToString(t.ID[:4]) }

func (c *cursor) appendTo(b []byte) []byte {
	b = append(b, c.topic...)
	for _, p := range c.positions {
		b = strconv.AppendInt(append(b, '_'), int64(p.partition), 10)
		b = strconv.AppendInt(append(b, '-'), int64(p.offset), 10)
	}
	return b
}

func parseCursor(text string) (c cursor, ok bool) {
	parts := strings.SplitN(text, "_", partitionsMax+1)
	c.topic = parts[0]
	for i, part := range parts[1:] {
		left, right, _ := strings.Cut(part, "-")
		partition, badPartition := strconv.ParseUint(left, 10, 31)
		offset, badOffset := strconv.ParseUint(right, 10, 63)
		if badPartition != nil || badOffset != nil || i > 0 && int32(partition) <= c.positions[i-1].partition {
			return c, false
		}
		c.positions = append(c.positions, position{int32(partition), record.Offset(offset)})
	}
	return c, len(c.topic) == 8 && len(c.positions) > 0
}
