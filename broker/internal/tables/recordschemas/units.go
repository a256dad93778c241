package recordschemas

// Plain JSON of Kafka Connect does not show the scale of a decimal in base64, nor the unit of a time. After a column
// has changed either, the latest schema would read earlier records as other values. A record counts as earlier if its
// timestamp precedes the registration of the change.

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// pathSeparator joins the names of nested fields.
const pathSeparator = "\x00"

// unit has the scale of a decimal, or the name of a temporal type.
type unit struct{ scale, temporal string }

// unitChange says that a field had another unit than in the latest schema until some time.
type unitChange struct {
	path      []string
	isDecimal bool
	untilMs   int64
	version   ref
}

// checkUnits wraps convert.ErrUndecodable if the record may have a value in another unit than that of s.
func (r *Resolver) checkUnits(ctx context.Context, s *loaded, rec *record.Record) error {
	if !s.annotated || rec.Timestamp >= s.createdMs {
		return nil
	}
	if s.unitChanges == nil {
		changes, err := r.findUnitChanges(ctx, s)
		if err != nil {
			return fmt.Errorf("looking up the versions before %s: %w", s.ref, err)
		}
		s.unitChanges = &changes
	}
	var document any
	for _, c := range *s.unitChanges {
		if rec.Timestamp >= c.untilMs {
			continue
		}
		if document == nil {
			_ = json.Unmarshal(rec.Value, &document) // The decoder reports invalid JSON.
		}
		if c.affects(document, c.path) {
			return undecodable{fmt.Errorf("the field %.100q had another scale or unit at the time of the record, in %s",
				strings.Join(c.path, "."), c.version)}
		}
	}
	return nil
}

func (c *unitChange) affects(v any, path []string) bool {
	switch v := v.(type) {
	case map[string]any:
		return len(path) > 0 && c.affects(v[path[0]], path[1:])
	case []any:
		return slices.ContainsFunc(v, func(element any) bool { return c.affects(element, path) })
	case string:
		_, err := base64.StdEncoding.DecodeString(v)
		return c.isDecimal && err == nil
	case float64:
		return !c.isDecimal && v != 0
	}
	return false
}

// findUnitChanges returns the last change of each field. It ignores deleted versions, so that a user can withdraw a
// schema that was wrong.
func (r *Resolver) findUnitChanges(ctx context.Context, s *loaded) (changes []unitChange, _ error) {
	units := r.unitsOf(s)
	if len(units) == 0 {
		return nil, nil
	}
	ctx = tenancy.WithKey(ctx, r.tenant)
	versions, err := r.cfg.Registry.ListSchemas(ctx, schemas.ListRequest{Subject: s.ref.subject})
	if err != nil {
		return nil, err
	}
	versions = slices.DeleteFunc(versions, func(v schemas.Version) bool { return v.Version >= s.ref.version })
	untilMs := s.createdMs
	for _, v := range slices.Backward(versions[max(0, len(versions)-historyVersionsMax):]) {
		earlier, err := r.load(ctx, ref{subject: v.Subject, version: v.Version})
		if errors.Is(err, convert.ErrUndecodable) {
			continue
		}
		if err != nil {
			return nil, err
		}
		before := r.unitsOf(earlier)
		for _, path := range slices.Sorted(maps.Keys(before)) {
			if now, ok := units[path]; ok && now != before[path] {
				changes = append(changes, unitChange{path: strings.Split(path, pathSeparator)[1:], isDecimal: now.scale != "",
					untilMs: untilMs, version: earlier.ref})
				delete(units, path)
			}
		}
		untilMs = v.CreatedMs
	}
	return changes, nil
}

// unitsOf returns the units of a schema's fields by their paths. An upsert table has no use for the field before.
func (r *Resolver) unitsOf(s *loaded) map[string]unit {
	d, err := s.decoder(true, nil)
	if err != nil {
		return nil
	}
	units := map[string]unit{}
	skipsBefore := r.cfg.Debezium && settings.Of(r.cfg.Settings).Upsert
	for _, f := range d.Type().Fields {
		if !skipsBefore || f.Name != "before" {
			r.addUnits(units, pathSeparator+f.Name, f.Type)
		}
	}
	return units
}

func (r *Resolver) addUnits(units map[string]unit, path string, t *typed.Type) {
	if t.Source == nil {
		return
	}
	name := t.Source.Logical
	switch {
	case t.Kind == typed.Decimal && (r.cfg.Debezium || name == typed.ConnectDecimal):
		units[path] = unit{scale: strconv.Itoa(t.Scale)}
	case name == typed.ConnectDecimal, name == typed.JSONBytes && t.Source.Parameters[typed.ScaleParameter] != "":
		units[path] = unit{scale: t.Source.Parameters[typed.ScaleParameter]}
	case strings.HasPrefix(name, "io.debezium.time."), strings.HasPrefix(name, "org.apache.kafka.connect.data."):
		units[path] = unit{temporal: name[strings.LastIndexByte(name, '.'):]}
	case t.Kind == typed.List:
		r.addUnits(units, path, t.Element)
	}
	for _, f := range t.Fields {
		r.addUnits(units, path+pathSeparator+f.Name, f.Type)
	}
}
