package recordschemas

import (
	"errors"
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestOnlyTheBytesOfConnectAreBase64(t *testing.T) {
	for _, c := range []struct {
		attribute string
		debezium  bool
		want      string
	}{{"doc", false, "b=YWI="}, {"doc", true, "b=ab"}, {"connect.name", false, "b=ab"}} {
		f := newFixture(t, settings.Latest, nil)
		f.cfg.Columns, f.cfg.Debezium = true, c.debezium
		f.registry.add("orders-value", schemas.Avro,
			`{"type":"record","name":"R","`+c.attribute+`":"R","fields":[{"name":"b","type":"bytes"}]}`)
		if got, err := f.decode(`{"b":"YWI="}`); got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestRecordsFromBeforeAChangeOfUnit(t *testing.T) {
	f := newFixture(t, settings.Latest, map[string]string{settings.UpsertKey: "true"})
	f.cfg.Columns, f.cfg.Debezium = true, true
	register := func(ms int64, scale int, timestamp string) {
		f.registry.add("orders-value", schemas.Avro, fmt.Sprintf(`{"type":"record","name":"E","fields":[
			{"name":"before","type":{"type":"record","name":"V","fields":[
			{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":20,"scale":%d}},
			{"name":"at","type":{"type":"array","items":{"type":"long","connect.name":"io.debezium.time.%s"}}}]}},
			{"name":"after","type":"V"}]}`, scale, timestamp)).CreatedMs = ms
	}
	register(100, 2, "Timestamp")
	register(200, 10, "Timestamp")
	register(300, 10, "MicroTimestamp")
	for _, c := range []struct {
		ms      int64
		value   string
		refused bool
	}{
		{199, `{"after":{"price":"AJY="}}`, true},
		{200, `{"after":{"price":"AJY="}}`, false},
		{199, `{"after":{"price":1.5,"at":[]}}`, false},
		{199, `{"before":{"price":"AJY="}}`, false},
		{299, `{"after":{"at":[5]}}`, true},
		{300, `{"after":{"at":[5]}}`, false},
	} {
		_, _, err := f.Decoder(t.Context(), &record.Header{}, &record.Record{Timestamp: c.ms, Value: []byte(c.value)})
		if errors.Is(err, convert.ErrUndecodable) != c.refused || err != nil && !c.refused {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
