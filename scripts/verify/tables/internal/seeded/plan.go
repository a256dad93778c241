// Package seeded generates tables of PostgreSQL and MySQL with their changes and their connector, and compares the rows
// of a database with those of an Iceberg table. It starts no server, and shares no code with the brokers.
//
// Each version of a row has a unique text in the column "tag". The comparison pairs rows by it, so it needs no rule of
// its own for the equality of keys. The tag is also legible in the raw value of an error row, in every format.
package seeded

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

const tablesPerSeed = 3

// These are settings of Debezium.
const (
	timeMode     = "time.precision.mode"
	decimalMode  = "decimal.handling.mode"
	binaryMode   = "binary.handling.mode"
	hstoreMode   = "hstore.handling.mode"
	intervalMode = "interval.handling.mode"
	unsignedMode = "bigint.unsigned.handling.mode"
)

// A format is a converter with the mode of the table.
type format string

const (
	connectJSON format = "JsonConverter"
	avro        format = "Avro"
	jsonSchema  format = "JSON Schema"
	protobuf    format = "Protobuf"
	latestAvro  format = "latest with Avro"
	latestJSON  format = "latest with JSON Schema"
)

var formats = []format{connectJSON, avro, latestAvro, jsonSchema, connectJSON, avro, latestJSON, protobuf}

const topicNameStrategy = "TopicNameStrategy"

// A Step follows the snapshot. The connector must deliver each step before the next begins, because Debezium reads the
// types of PostgreSQL's columns from the current catalog.
type Step struct {
	Statements func(*Table) string
	Compare    bool
}

// Steps are those of every plan. A later change of a key repairs a wrong row, so there are two comparisons.
var Steps = []Step{{(*Table).change, true}, {(*Table).alterOne, false}, {(*Table).alterAndChange, true}}

// A Plan is all that one seed decides: a connector and its tables.
type Plan struct {
	// Name is that of the connector, of its topics' prefix, and of its schema in the database.
	Name   string
	Tables []*Table
	// Restore asks for each topic to be restored under another name at the end, with a table of its own.
	Restore bool

	dialect *Dialect
	random  *rand.Rand
	format  format
	modes   map[string]string
	// unwrap is how ExtractNewRecordState treats a delete. It is empty without that transform.
	unwrap                  string
	strategy, decimalFormat string
}

// NewPlan returns the plan of a seed. Consecutive seeds take the formats and the types of the key in turn.
func NewPlan(d *Dialect, seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := &Plan{Name: fmt.Sprint("seed", seed), Restore: oneIn(r, 4), dialect: d, random: r,
		format: formats[seed%uint64(len(formats))], modes: map[string]string{}, strategy: topicNameStrategy,
		unwrap:        pick(r, "", "", "", "", "", "tombstone", "delete-to-tombstone", "rewrite-with-tombstone"),
		decimalFormat: pick(r, "BASE64", "NUMERIC")}
	for _, name := range slices.Sorted(maps.Keys(d.modes)) {
		choices := d.modes[name]
		p.modes[name] = pick(r, choices[0], pick(r, choices...), pick(r, choices...))
	}
	if p.unwrap == "" {
		p.modes["tombstones.on.delete"] = pick(r, "true", "false")
	}
	if p.format == protobuf {
		p.modes[timeMode] = "connect" // as the manual says
	}
	if p.hasIDs() {
		p.strategy = pick(r, topicNameStrategy, topicNameStrategy, "RecordNameStrategy", "TopicRecordNameStrategy")
	}
	for i := range uint64(tablesPerSeed) {
		keyType := d.types[(seed*tablesPerSeed+i)%uint64(len(d.types))]
		p.Tables = append(p.Tables, newTable(p, fmt.Sprintf("%s.t%d", p.Name, i), keyType))
	}
	if p.unwrap == "" && oneIn(r, 5) {
		changes := newTable(p, p.Name+".history", pick(r, d.types...))
		changes.history = true
		p.Tables = append(p.Tables, changes)
	}
	return p
}

// Latest reports whether the tables have the mode latest.
func (p *Plan) Latest() bool { return p.format == latestAvro || p.format == latestJSON }

func (p *Plan) hasIDs() bool { return p.format != connectJSON && !p.Latest() }

func (p *Plan) String() string {
	return fmt.Sprintf("%s, %s, decimal.format=%s, unwrap=%s, %v", p.format, p.strategy, p.decimalFormat, p.unwrap,
		p.modes)
}

// Connector returns the settings of the connector, except for those that lead it to the database.
func (p *Plan) Connector(registry string) map[string]string {
	settings := maps.Clone(p.modes)
	settings["topic.prefix"] = p.Name
	settings["skipped.operations"] = "none"
	if p.unwrap != "" {
		settings["transforms"] = "unwrap"
		settings["transforms.unwrap.type"] = "io.debezium.transforms.ExtractNewRecordState"
		settings["transforms.unwrap.delete.tombstone.handling.mode"] = p.unwrap
		settings["transforms.unwrap.replace.null.with.default"] = "false"
	}
	var keys []string
	for _, t := range p.Tables {
		if t.customKey {
			keys = append(keys, t.name+":"+strings.Join(names(t.keys), ","))
		}
	}
	if len(keys) > 0 {
		settings["message.key.columns"] = strings.Join(keys, ";")
	}
	for suffix, value := range p.converter(registry) {
		settings["key.converter"+suffix] = value
		settings["value.converter"+suffix] = value
	}
	return settings
}

func (p *Plan) converter(registry string) map[string]string {
	settings := map[string]string{"": "RegisteringJsonConverter", ".schema.registry.url": registry,
		".subject.name.strategy": p.strategy, ".decimal.format": p.decimalFormat, ".replace.null.with.default": "false"}
	switch p.format {
	case connectJSON:
		settings[""] = "org.apache.kafka.connect.json.JsonConverter"
	case avro:
		settings[""] = "AvroConverter"
	case protobuf:
		settings[""] = "ProtobufConverter"
	case jsonSchema:
		settings[".schema.ids"] = "true"
	case latestAvro:
		settings[".schema.type"] = "AVRO"
	}
	return settings
}
