package kinesis

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/proto/record"
)

const tokenLifetime = 5 * time.Minute

// token is a shard iterator or a NextToken. It grants nothing: each request is authorised by itself.
type token struct {
	_       struct{} `cbor:",toarray"`
	Use     tokenUse
	Issued  millis
	Stream  string
	TopicID [16]byte
	// Shard and Offset are the position of an iterator.
	Shard  shard.ID
	Offset record.Offset
	// After is the last name on the previous page.
	After  string
	Filter *shardFilter
}

type tokenUse uint8

const (
	forRecords tokenUse = iota + 1
	forStreams
	forShards
	forConsumers
)

func (t token) encode(now millis) string {
	t.Issued = now
	b, _ := cborEncoder.Marshal(t) // all fields can be encoded
	return strictBase64.EncodeToString(append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(b)), b...))
}

func parseToken(text string, use tokenUse, now millis) (t token, err error) {
	member, expired := "NextToken", expiredToken
	if use == forRecords {
		member, expired = "ShardIterator", expiredIterator
	}
	// AWS ignores the quotes that its CLI prints around a token, and AWS's tutorial passes them on.
	b, err := strictBase64.DecodeString(strings.Trim(text, "\" \t\r\n"))
	if err != nil || len(b) < crc32.Size || binary.BigEndian.Uint32(b) != crc32.ChecksumIEEE(b[crc32.Size:]) ||
		cborDecoder.Unmarshal(b[crc32.Size:], &t) != nil || t.Use != use || t.Offset < 0 {
		return t, invalidArgument.errorf("Invalid %s.", member)
	}
	if int64(now-t.Issued) > tokenLifetime.Milliseconds() {
		return t, expired.errorf("The %s has expired: it is valid for %.0f minutes.", member, tokenLifetime.Minutes())
	}
	return t, nil
}

// listRequest is what ListShards and ListStreamConsumers have in common.
type listRequest struct {
	streamRef
	NextToken               *string `is:"token"`
	MaxResults              *int    `is:"limit"`
	StreamCreationTimestamp *millis
}

// resume returns the stream of a list and the position in it, which is first if the request has no token.
func (c *call) resume(ctx context.Context, req listRequest, first token) (s *streams.Stream, t token, err error) {
	switch t = first; {
	case req.NextToken == nil && req.streamRef == streamRef{}:
		return nil, t, invalidArgument.errorf("Either NextToken or StreamName should be provided.")
	case req.NextToken != nil && req.StreamName != nil:
		return nil, t, invalidArgument.errorf("NextToken and StreamName cannot be provided together.")
	case req.NextToken != nil:
		if t, err = parseToken(*req.NextToken, first.Use, c.now()); err != nil {
			return nil, t, err
		}
		req.StreamName = &t.Stream
	}
	if s, err = c.current(ctx, req.streamRef); err != nil {
		return nil, t, err
	}
	if created := req.StreamCreationTimestamp; req.NextToken != nil && !s.HasID(t.TopicID) ||
		created != nil && int64(*created)/1000 != s.CreatedMs/1000 {
		return nil, t, noStream(s.Name)
	}
	t.Stream, t.TopicID = s.Name, s.TopicID
	return s, t, nil
}

// page returns up to limit items of a sorted list whose names are above after. If more follow, last is the name of the
// page's last item.
func page[T any](list []T, name func(T) string, after string, limit int) (items []T, last string) {
	for len(list) > 0 && name(list[0]) <= after {
		list = list[1:]
	}
	if len(list) > limit {
		return list[:limit], name(list[limit-1])
	}
	return list, ""
}

// okPage sends a page, with a NextToken if t has a position.
func (c *call) okPage(result object, t token) error {
	if t.After != "" {
		result["NextToken"] = t.encode(c.now())
	}
	return c.ok(result)
}

// each converts a list. The result is not nil, so it is never encoded as null.
func each[T, U any](list []T, convert func(T) U) []U {
	out := make([]U, len(list))
	for i, item := range list {
		out[i] = convert(item)
	}
	return out
}
