package convert

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/proto/record"
)

// KeyAuditor decodes the keys that an upsert table already has, except those that name their schemas in headers.
type KeyAuditor struct{ c *call }

// NewKeyAuditor uses Schemas and Panics of cfg. ctx bounds all searches for schemas.
func NewKeyAuditor(ctx context.Context, cfg Config, req *Request, worker *Worker) *KeyAuditor {
	return &KeyAuditor{&call{cfg: cfg, req: req, worker: worker, lookups: ctx}}
}

// Audit returns the census of a data file, including its deleted rows. Its errors are temporary.
func (a *KeyAuditor) Audit(ctx context.Context, cfg datafile.Config, f format.DataFile) (keyid.Census, error) {
	c := a.c
	columns, err := datafile.FindRecordColumns(c.req.Schema)
	if err != nil {
		return keyid.Census{}, err
	}
	c.result = Result{}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var batch record.Header
	err = datafile.ScanKeys(ctx, cfg, f, datafile.KeyScan{Columns: columns, End: f.Rows}, func(rows *datafile.KeyRows) {
		for _, data := range rows.Keys {
			c.limitDecoders()
			c.record.Key = data
			key, err := c.decodeKey(&batch, &c.record)
			if err != nil {
				fail(err)
				return
			}
			c.result.Keys.Null = c.result.Keys.Null || key.value.Null
			c.identify(&datafile.Row{Record: &c.record}, &key)
		}
	})
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return c.result.Keys, err
}
