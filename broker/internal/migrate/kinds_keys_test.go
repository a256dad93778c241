package migrate_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// keyEvent is so large that the events of writeKeys fill several segments.
func keyEvent() *client.Record { return &client.Record{Value: make([]byte, 30_000)} }

// writeKeys gives key 0 the even offsets below 8, and key 1 the odd ones.
func writeKeys(s *session, name string) {
	s.createTopic(name, settings{"key.index": "true", "key.index.partitioner": "crc32", "segment.bytes": "65536"})
	for i := range int64(8) {
		try(s.client.Keys(name).AppendWithID(s.ctx, fmt.Sprint(i), fmt.Append(nil, i%2), max(i-2, client.NoOffset),
			keyEvent())).must(s)
	}
}

func checkKeys(s *session, name string) {
	keys, even, odd := s.client.Keys(name), []byte("0"), []byte("1")
	var offsets []int64
	for r, err := range keys.History(s.ctx, even, 0) {
		offsets = append(offsets, try(r, err).must(s).Offset)
	}
	equal(s, "history", offsets, []int64{0, 2, 4, 6})
	equal(s, "repeated append", try(keys.AppendWithID(s.ctx, "2", even, 0, keyEvent())).must(s), 2)
	if _, err := keys.Append(s.ctx, even, 4, keyEvent()); !errors.Is(err, client.CodeKeyConflict) {
		s.Errorf("append after an old offset: %v", err)
	}
	last := try(keys.Latest(s.ctx, odd)).must(s).Offset
	equal(s, "new append", try(keys.Append(s.ctx, odd, last, keyEvent())).must(s), last+1)
}

func TestKeysSurviveRestarts(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.KeyIndex })
	writeKeys(s, "keys")
	for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
		stop(1)
		c.Restart(1)
		checkKeys(connectTo(t, c), "keys")
	}
}
