package convert

import (
	"errors"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/debezium"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// effect is what a record does to a table. Only an upsert table loses rows.
type effect int

const (
	addsRow effect = iota
	removesKey
	removesAll
)

var errKeyless = errors.New("the change event has no key, which iceberg.upsert needs: give the database's table " +
	"a primary key, or set message.key.columns in the connector")

// tombstone returns the effect of a null value.
func (c *call) tombstone() effect {
	if c.req.Upsert {
		return removesKey
	}
	return addsRow
}

// fillChange is fillColumns for a change event of Debezium. The error makes an error row.
func (c *call) fillChange(p *cursor, row *datafile.Row, t *typed.Type, value typed.Value) (effect, error) {
	event, err := debezium.Unwrap(t, value)
	switch {
	case err != nil:
	case !c.req.Upsert:
		change := typed.Value{Items: []typed.Value{{Bytes: []byte{byte(event.Op)}}, event.Time}}
		err = c.fillOwn(p, row, columns.Change, columns.ChangeType, change)
	case event.Op == debezium.Truncate:
		return removesAll, nil
	case row.Record.Key == nil:
		err = errKeyless
	case event.Op == debezium.Delete:
		return removesKey, nil
	}
	if err != nil || event.Type == nil {
		return addsRow, err
	}
	unavailable := event.ClearUnavailable()
	return addsRow, c.fillAvailable(p, row, event.Type, event.Row, unavailable)
}

// fillUnwrapped is fillColumns for a value that may be the row of a change event, as after ExtractNewRecordState.
func (c *call) fillUnwrapped(p *cursor, row *datafile.Row, t *typed.Type, value typed.Value) error {
	unavailable := debezium.ClearPlaceholders(t, value)
	return c.fillAvailable(p, row, t, value, unavailable)
}

// fillAvailable makes an error row that keeps its columns, unless unavailable is nil.
func (c *call) fillAvailable(p *cursor, row *datafile.Row, t *typed.Type, value typed.Value, unavailable error) error {
	if err := c.fillColumns(p, row, t, value); err != nil {
		return err
	}
	row.Partial = unavailable != nil
	return unavailable
}
