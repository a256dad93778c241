package recordschemas

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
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
