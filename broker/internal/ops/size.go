package ops

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// RequestBytes is the size of the records or messages in the arguments.
func (c *Call) RequestBytes() int { return bytesIn(c.Arg) + bytesIn(c.Arg2) }

// ResultBytes is the size of the records or messages in the result.
func (c *Call) ResultBytes() int { return bytesIn(c.Result) }

// bytesIn returns the size of the records or messages in an argument or result. A type outside package api supplies it
// with a method QuotaBytes.
func bytesIn(v any) (n int) {
	switch v := v.(type) {
	case *api.AppendRequest:
		return len(v.Batch)
	case *api.FetchResult:
		for _, b := range v.Batches {
			n += len(b)
		}
	case *[]api.FetchResult:
		for i := range *v {
			n += bytesIn(&(*v)[i])
		}
	case *[]api.Message:
		for _, m := range *v {
			n += bytesOf(m.Key, m.Value, m.Headers)
		}
	case *[]api.Delivery:
		for i := range *v {
			m := &(*v)[i]
			n += bytesOf(m.Key, m.Value, m.Headers)
		}
	case *api.SharedMessages:
		for i := range v.Partitions {
			n += bytesIn(&v.Partitions[i].Messages)
		}
	case interface{ QuotaBytes() int }:
		return v.QuotaBytes()
	}
	return n
}

func bytesOf(key, value []byte, headers []record.HeaderField) int {
	n := len(key) + len(value)
	for _, h := range headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}
