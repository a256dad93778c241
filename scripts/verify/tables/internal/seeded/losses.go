package seeded

import (
	"regexp"
	"slices"
	"strconv"
)

// This file names what Debezium or a converter loses before a record exists. No reader of the topic can notice such a
// loss, so the generator avoids it.

var (
	finerThanMillis = regexp.MustCompile(`:\d\d\.\d{4}`)
	withinDay       = regexp.MustCompile(`^([01]\d|2[0-3]):`)
	// nanosFit matches years that are well within 64 bits of nanoseconds.
	nanosFit = regexp.MustCompile(`^(19|20)\d\d-`)
)

// sends reports whether a record can have the value.
func (p *Plan) sends(of columnType, value string) bool {
	mode := p.modes[timeMode]
	switch {
	case of.name == "bigint unsigned" && p.modes[unsignedMode] == "long":
		_, err := strconv.ParseInt(value, 10, 64)
		return err == nil
	case of.kind == clock && mode == "connect":
		return withinDay.MatchString(value) && !finerThanMillis.MatchString(value)
	case of.kind == timestamp && mode == "connect":
		return !finerThanMillis.MatchString(value)
	case of.kind == timestamp && mode == "nanoseconds":
		return nanosFit.MatchString(value)
	}
	return true
}

var arraysWithPlaceholder = []string{"text[]", "varchar(40)[]", "char(30)[]", "json[]", "jsonb[]", "integer[]",
	"bigint[]", "uuid[]"}

// sendsNullIfUnchanged reports whether Debezium may send null for a large value, in place of its placeholder. That
// stops the connector if the column is required. It looks like an insert's null after a changed key or the unwrapping.
func (t *Table) sendsNullIfUnchanged(of columnType) bool {
	if !t.toast || t.fullIdentity {
		return false
	}
	if of.array {
		return !slices.Contains(arraysWithPlaceholder, of.name)
	}
	return of.kind == bits || of.kind == figure
}

// keepKeysInline returns statements for a table without the full replica identity. If its key were out of line, an
// update would have a before, and its nulls would look like real ones.
func (t *Table) keepKeysInline() (sql string) {
	if t.fullIdentity {
		return ""
	}
	for _, c := range t.keys {
		sql += "ALTER TABLE " + t.name + " ALTER " + c.name + " SET STORAGE PLAIN;\n"
	}
	return sql
}

// sendsTruncations is false with ExtractNewRecordState, which drops them.
func (p *Plan) sendsTruncations() bool { return p.unwrap == "" }

// sendsNullElements is false for Protobuf, which has none, and for enums, whose elements Debezium declares as required.
func (p *Plan) sendsNullElements(of columnType) bool {
	return p.format != protobuf && of.name != "mood[]"
}

// sendsNullDespiteDefault is false for Apicurio's mapping to Avro, which lacks ignore.default.for.nullables.
func (p *Plan) sendsNullDespiteDefault() bool { return p.format != avro }
