package seeded

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file names what Debezium or a converter loses before a record exists. No reader of the topic can notice such a
// loss, so the generator avoids it.

var (
	finerThanMillis = regexp.MustCompile(`:\d\d\.\d{4}`)
	withinDay       = regexp.MustCompile(`^([01]\d|2[0-3]):`)
	// nanosFit matches years that are well within 64 bits of nanoseconds.
	nanosFit = regexp.MustCompile(`^(19|20)\d\d-`)
)

// inKey returns the type with the values that it may have in a key. There, a snapshot of MySQL reverses the bytes of a
// bit string, so each value is its own reverse.
func (p *Plan) inKey(of columnType) columnType {
	switch {
	case p.dialect == MySQL && of.name == "bit(12)":
		of.values = among("0", "100000001", "101000001010")
	case p.dialect == MySQL && of.name == "bit(64)":
		of.values = among("0", strings.Repeat("1", 64), strings.Repeat("10", 32))
	}
	return of
}

// sends reports whether a record can have the value.
func (p *Plan) sends(of columnType, value string) bool {
	mode := p.modes[timeMode]
	switch {
	case of.name == "bigint unsigned" && p.modes[unsignedMode] == "long":
		_, err := strconv.ParseInt(value, 10, 64)
		return err == nil
	case of.kind == clock && mode == "connect":
		return withinDay.MatchString(value) && !finerThanMillis.MatchString(value)
	case of.kind == clock && mode == "isostring":
		return withinDay.MatchString(value)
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
// stops the connector if the column is required. It looks like an insert's null after a change of the key.
func (t *Table) sendsNullIfUnchanged(of columnType) bool {
	if !t.toast || t.fullIdentity {
		return false
	}
	if of.array {
		return !slices.Contains(arraysWithPlaceholder, of.name)
	}
	return of.kind == bits || of.kind == figure || of.kind == binary && t.plan.modes[binaryMode] != "bytes"
}

// needsFullIdentity reports whether nothing in an update tells that null from a real one.
func (t *Table) needsFullIdentity(of columnType) bool {
	return t.sendsNullIfUnchanged(of) && (t.plan.unwrap != "" || t.plan.format == protobuf || of.kind == binary)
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

// hidesScale reports whether a column is sent as a plain string, so that a new scale makes its keys other keys.
func (p *Plan) hidesScale(c column) bool {
	return c.of.kind == decimal && p.modes[decimalMode] == "string"
}

// sendsTruncations is false with ExtractNewRecordState, which drops them.
func (p *Plan) sendsTruncations() bool { return p.unwrap == "" }

// sendsNullElements is false for Protobuf, which has none, and for enums, whose elements Debezium declares as required.
func (p *Plan) sendsNullElements(of columnType) bool {
	return p.format != protobuf && of.name != "mood[]"
}

// sendsNullDespiteDefault is false for Apicurio's mapping to Avro, which lacks ignore.default.for.nullables.
func (p *Plan) sendsNullDespiteDefault() bool { return p.format != avro }
