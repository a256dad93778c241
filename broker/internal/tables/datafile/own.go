package datafile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// OwnValue is the value of a columns.Own. It is null without a Binding, which comes from BindOwn.
type OwnValue struct {
	Binding *Binding
	Value   typed.Value
}

// BindOwn is Bind for a struct that Flotilla adds. A t that is no struct becomes its field value.
func (w *Writer) BindOwn(own columns.Own, t *typed.Type) (*Binding, error) {
	for _, f := range w.cfg.Spec.Fields() {
		if strings.EqualFold(f.Name, own.Name()) { // A catalog would refuse the column.
			return nil, fmt.Errorf("%w: a partition field has the name %s", columns.ErrIncompatible, f.Name)
		}
	}
	row := columns.AsRow(t)
	fitted, err := columns.FitColumn(own.In(w.cfg.Schema), row)
	if err != nil {
		return nil, err
	}
	need := own.Row(fitted.Type)
	mapping, fits, err := columns.Match(w.cfg.Schema, need)
	if err != nil {
		return nil, err
	}
	if !fits {
		return nil, &EvolveError{Need: need}
	}
	return &Binding{fitted: fitted, row: w.layout.bind(fitted.Type, mapping.Parts[0]), wrapped: row != t}, nil
}

// isOwn reports whether a column is one that no payload fills.
func (l *layout) isOwn(c *column) bool {
	return c.id == l.record.ID || c == l.keyID || slices.Contains(l.own[:], c)
}

func (s *shredder) addOwn(row *Row) error {
	for i, c := range s.layout.own {
		if c == nil {
			continue
		}
		b, v := row.Own[i].Binding, row.Own[i].Value
		if b == nil || v.Null {
			s.addNulls(c, 0, 0)
			continue
		}
		if b.wrapped {
			v = typed.Value{Items: []typed.Value{v}}
		}
		v, err := b.fitted.Convert(v)
		if err == nil {
			s.add(&b.row, &v, 0)
		}
		b.fitted.Release()
		if err != nil {
			return err
		}
	}
	return nil
}

// prepareKeyed is prepare, except that it leaves the key's columns null if the row fails with them.
func (w *Writer) prepareKeyed(row *Row) ([]byte, error) {
	partition, err := w.prepare(row)
	if err == nil || row.Own[columns.Key].Binding == nil {
		return partition, err
	}
	without := *row
	without.Own[columns.Key] = OwnValue{}
	return w.prepare(&without)
}
