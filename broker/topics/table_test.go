package topics

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

func TestOnlyNewConflictsOfATableAreRefused(t *testing.T) {
	topic := func(settings string) *metadata.Topic {
		set := map[string]string{}
		for pair := range strings.FieldsSeq(settings) {
			key, value, _ := strings.Cut(pair, "=")
			set[key] = value
		}
		return &metadata.Topic{Settings: set}
	}
	const (
		raw, envelope = "iceberg.mode=raw ", "iceberg.envelope=debezium "
		upsert, grows = "iceberg.upsert=true ", "partitions.auto.max=8 "
	)
	for _, c := range []struct {
		before, added string
		refused       bool
	}{
		{raw, envelope, true},
		{raw + upsert, grows, true},
		{upsert + grows, raw, true},
		{raw + envelope, upsert + grows, true},
		{raw, grows, false},
		{"", envelope + upsert + grows, false},
		{raw + envelope + upsert + grows, "retention.ms=1", false},
	} {
		if err := checkTable(topic(c.before), topic(c.before+c.added)); (err != nil) != c.refused {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
