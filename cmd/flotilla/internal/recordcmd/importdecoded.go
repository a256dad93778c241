package recordcmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/replay"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// decodeFunc decodes the key or the value of a record as consume does. It returns nil if it has no schema for the data.
type decodeFunc func(r *client.Record, data []byte, headerKey string, readable bool) *decodedPart

func newDecodeFunc(ctx context.Context, admin *client.Admin) decodeFunc {
	d := &schemaDecoder{admin: admin, cache: map[scopedID]cachedSchema{}}
	return func(r *client.Record, data []byte, headerKey string, readable bool) *decodedPart {
		d.readable = readable
		part, _ := d.decode(ctx, &Consumed{Topic: r.Topic, Headers: r.Headers}, data, headerKey) // fails only if requested
		return part
	}
}

// checkDecoded warns of a record whose bytes and decoded form disagree. It refuses nothing, because the bytes may be
// what was edited, and in another cluster their schema's ID may belong to another schema.
func (s *importSource) checkDecoded(r *client.Record, in *replay.Imported) {
	check := func(part string, data []byte, headerKey string, shown *replay.Decoded) {
		if shown == nil {
			return
		}
		decodes := false
		for _, readable := range []bool{false, true} {
			stored := s.decode(r, data, headerKey, readable)
			if stored != nil && sameJSON(stored.Data, shown.Data) {
				return
			}
			decodes = decodes || stored != nil
		}
		if !decodes {
			s.warnf("%sDecoded is ignored, with any edits: no schema that you can read fits the %[1]s", part)
			return
		}
		s.warnf("%sDecoded differs from the %[1]s, and only the %[1]s is imported: to store an edit, "+
			"produce its data with --%[1]s-subject instead of --json", part)
	}
	check("key", r.Key, schemaid.KeyHeader, in.KeyDecoded)
	check("value", r.Value, schemaid.ValueHeader, in.ValueDecoded)
}

// sameJSON ignores what tools such as jq change by themselves: spacing, escapes, order and the spelling of numbers.
func sameJSON(stored, shown []byte) bool {
	parse := func(text []byte) (v any) {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		_ = d.Decode(&v) // the text is valid, or is missing and counts as null
		return v
	}
	return bytes.Equal(stored, shown) || sameValue(parse(stored), parse(shown))
}

func sameValue(stored, shown any) bool {
	switch a := stored.(type) {
	case map[string]any:
		b, ok := shown.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameValue)
	case []any:
		b, ok := shown.([]any)
		return ok && slices.EqualFunc(a, b, sameValue)
	case json.Number:
		b, ok := shown.(json.Number)
		return ok && (a == b || isRounded(a, b))
	}
	return stored == shown
}

// isRounded reports whether shown is what a tool that uses float64 makes of stored.
func isRounded(stored, shown json.Number) bool {
	a, errA := stored.Float64()
	b, errB := shown.Float64()
	isFloat := strings.ContainsAny(string(shown), ".eE") || string(shown) == strconv.FormatFloat(b, 'f', -1, 64)
	return cmp.Or(errA, errB) == nil && a == b && isFloat
}
