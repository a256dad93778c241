package translate_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/client"
)

func TestStreamsOfTenants(t *testing.T) {
	ctx := t.Context()
	for _, u := range start(t) {
		_, b := u.schemaRegistry()
		needs := func(operation string, call func() error) {
			if err := call(); api.CodeOf(err) != api.CodeTopicNotAuthorized {
				t.Fatalf("%s without %s: %v", u.mark, operation, err)
			}
			u.must(u.admin.CreateACLs(ctx,
				client.ACL{Resource: "topic", Name: "clicks", Principal: "User:grace", Host: "*", Operation: operation}))
			u.must(call())
		}
		var s *streams.Stream
		var res streams.ReadResult
		needs("create", func() error { return streams.Create(ctx, b, streams.CreateRequest{Name: "clicks", Shards: 1}) })
		needs("describe", func() (err error) {
			s, err = streams.Describe(ctx, b, "clicks")
			return err
		})
		needs("alter", func() error { return streams.Resize(ctx, b, "clicks", 2) })
		needs("read", func() (err error) {
			res, err = streams.Read(ctx, b, s, streams.ReadRequest{MaxWait: time.Minute})
			return err
		})
		u.has(fmt.Sprint(res.Ended), "true")
		needs("write", func() error { return streams.Put(ctx, b, s, []streams.Entry{{Value: []byte(u.mark)}})[0].Err })
		res, err := streams.Read(ctx, b, s, streams.ReadRequest{Shard: 1})
		if err != nil || len(res.Records) != 1 || string(res.Records[0].Value) != u.mark {
			t.Errorf("%s read %+v: %v", u.mark, res, err)
		}
	}
}
