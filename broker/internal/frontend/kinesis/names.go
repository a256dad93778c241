package kinesis

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/server/sigv4"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

// account is the AWS account in ARNs. The account and region of an ARN in a request are ignored.
const account = "000000000000"

func (c *call) streamARN(name string) string {
	return "arn:aws:kinesis:" + validText(sigv4.Region(c.r)) + ":" + account + ":stream/" + name
}

// resourceName names a stream, or one of its consumers.
type resourceName struct {
	stream, consumer string
	created          string // the consumer's time in its ARN; empty: any
}

// parseARN takes an ARN that has passed validation.
func parseARN(arn string) (n resourceName) {
	_, path, _ := strings.Cut(arn, ":stream/")
	n.stream, path, _ = strings.Cut(path, "/consumer/")
	n.consumer, n.created, _ = strings.Cut(path, ":")
	return n
}

// streamRef is the part of a request that names its stream.
type streamRef struct {
	StreamName *string `is:"name"`
	StreamARN  *string `is:"streamARN"`
}

func (r streamRef) name() (string, error) {
	name, inARN := value(r.StreamName), parseARN(value(r.StreamARN)).stream
	switch {
	case name == "" && inARN == "":
		return "", validation.errorf("Either StreamName or StreamARN must be provided.")
	case name != "" && inARN != "" && name != inARN:
		return "", invalidArgument.errorf("StreamARN does not match the stream %s.", name)
	}
	return cmp.Or(name, inARN), nil
}

func noStream(name string) error {
	return notFound.errorf("Stream %s under account %s not found.", name, account)
}

// current returns a stream with all changes that were acknowledged before the call.
func (c *call) current(ctx context.Context, ref streamRef) (*streams.Stream, error) {
	name, err := ref.name()
	if err != nil {
		return nil, err
	}
	s, err := streams.Describe(ctx, c.broker, name)
	if err != nil && kindOf(err) == notFound {
		return nil, noStream(name)
	}
	return s, err
}

// cached returns this broker's copy of a stream if that is usable, and otherwise the current stream. A request is
// therefore never refused because of a stale copy.
func (c *call) cached(ctx context.Context, ref streamRef, usable func(*streams.Stream) bool) (*streams.Stream, error) {
	if name, err := ref.name(); err == nil {
		if s, err := streams.Lookup(ctx, c.broker, name); err == nil && usable(s) {
			return s, nil
		}
	}
	return c.current(ctx, ref)
}

// findShard accepts any prefix before the number, as AWS does.
func findShard(s *streams.Stream, name string) (shard.ID, error) {
	n, err := strconv.ParseInt(name[strings.IndexByte(name, '-')+1:], 10, 64)
	if err != nil || s.Find(shard.ID(n)) == nil {
		return 0, notFound.errorf("Shard %s in stream %s under account %s does not exist", name, s.Name, account)
	}
	return shard.ID(n), nil
}
