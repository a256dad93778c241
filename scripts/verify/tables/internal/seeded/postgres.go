package seeded

import "slices"

// PostgreSQL has the types that Debezium supports, except for those of PostGIS and pgvector.
var PostgreSQL = &Dialect{
	Prelude: `CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION isn; CREATE EXTENSION ltree;
		CREATE TYPE mood AS ENUM ('calm', 'très bien', '1'); CREATE DOMAIN price AS numeric(9,3);`,
	types: slices.Concat(postgresElements, arraysOf(postgresElements), postgresOthers),
	widenings: map[string]string{
		"smallint": "integer", "integer": "bigint", "bigint": "numeric(38,10)", "numeric(7,2)": "numeric(12,2)",
		"numeric(12,2)": "numeric(38,10)", "numeric(38,10)": "numeric", "varchar(40)": "text", "uuid": "text",
		"time(3)": "time", "timestamp(3)": "timestamp", "timestamptz(3)": "timestamptz", "integer[]": "bigint[]",
	},
	modes: map[string][]string{
		timeMode:     {"adaptive", "adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds"},
		decimalMode:  {"precise", "string", "double"},
		binaryMode:   {"bytes", "base64", "base64-url-safe", "hex"},
		hstoreMode:   {"json", "map"},
		intervalMode: {"numeric", "string"},
	},
	object: "json_build_object",
	asText: "(%s)::text",
	retype: "ALTER %s TYPE %s",
	unlessDuplicate: func(statement string) string {
		return "DO $$ BEGIN " + statement + "; EXCEPTION WHEN unique_violation THEN END $$"
	},
}

const (
	postgresMicros = "round(extract(epoch FROM @) * 1000000)"
	// postgresOutput has the padding of a char and omits the mask of a single address, unlike a cast to text.
	postgresOutput = "CASE WHEN @ IS NOT NULL THEN concat(@) END"
)

var postgresTimestamps = timestamps.rarely("infinity", "-infinity", "12000-01-01 00:00:00")

// postgresElements are the types whose arrays Debezium supports too.
var postgresElements = []columnType{
	{name: "boolean", kind: boolean, values: among("true", "false"), read: "@::int"},
	{name: "smallint", kind: integer, values: signed(16)},
	{name: "integer", kind: integer, values: signed(32)},
	{name: "bigint", kind: integer, values: signed(64)},
	{name: "oid", kind: integer, values: unsigned(32)},
	{name: "real", kind: single, values: singles.rarely("NaN", "Infinity", "-0")},
	{name: "double precision", kind: double, values: doubles.rarely("NaN", "-Infinity", "-0")},
	{name: "numeric", kind: decimal, values: decimals(30, 20).or("1.50", "100", "0.000000001")},
	{name: "numeric(12,2)", kind: decimal, values: decimals(10, 2)},
	{name: "char(30)", kind: text, values: words, read: postgresOutput},
	{name: "varchar(40)", kind: text, values: words},
	{name: "text", kind: text, values: words},
	{name: "citext", kind: text, values: words},
	{name: "bytea", kind: binary, values: octets, write: "decode(@, 'hex')", read: "encode(@, 'hex')"},
	{name: "date", kind: date, values: dates.rarely("infinity", "-infinity", "12000-01-01"), read: postgresMicros},
	{name: "time", kind: clock, values: clocks.rarely("24:00:00"), read: postgresMicros},
	{name: "timetz", kind: zonedClock, values: clocks.or("01:02:03.5+05:30", "23:00:00-08"),
		read: "(@ AT TIME ZONE 'UTC')::time"},
	{name: "timestamp", kind: timestamp, values: postgresTimestamps, read: postgresMicros},
	{name: "timestamptz", kind: instant, values: postgresTimestamps, read: postgresMicros},
	{name: "uuid", kind: text, values: texts(HexDigits, 32, 32)},
	{name: "json", kind: document, values: documents, unordered: true},
	{name: "jsonb", kind: document, values: documents},
	{name: "inet", kind: text, values: among("192.0.2.1", "192.0.2.1/24", "2001:db8::1"), read: postgresOutput},
	{name: "cidr", kind: text, values: among("192.0.2.0/24", "192.0.2.0/25", "2001:db8::/32")},
	{name: "macaddr", kind: text, values: texts(HexDigits, 12, 12)},
	{name: "macaddr8", kind: text, values: texts(HexDigits, 16, 16)},
	{name: "int4range", kind: text, values: among("empty", "[1,5]", "(,0)")},
	{name: "int8range", kind: text, values: among("empty", "[1,9007199254740993]", "(,)")},
	{name: "numrange", kind: text, values: among("empty", "[1.50,2.5)", "(0,)")},
	{name: "daterange", kind: text, values: among("empty", "[2027-01-01,2027-02-01]", "[1969-01-01,)")},
	{name: "tsrange", kind: text, values: among("empty", "[2027-01-01 10:00:00.12,2027-02-01]", "(,1969-01-01)")},
	{name: "tstzrange", kind: text, values: among("empty", "[2027-01-01 10:00+02,2027-02-01]", "(,1969-01-01)")},
	{name: "ltree", kind: text, values: among("a", "a.b", "fleet.north.harbour.pier_7.berth_12")},
	{name: "mood", kind: text, values: among("calm", "très bien", "1")},
}

var postgresOthers = []columnType{
	{name: "numeric(7,2)", kind: decimal, values: decimals(5, 2).or("-26588.24")}, // 1234 in base64
	{name: "numeric(38,10)", kind: decimal, values: decimals(28, 10)},
	{name: "numeric(60,5)", kind: decimal, values: decimals(55, 5)},
	{name: "numeric(5,-2)", kind: decimal, values: decimals(6, 0).or("9999900")},
	{name: "numeric(3,5)", kind: decimal, values: among("0", "0.00999", "-0.00001", "0.0012")},
	{name: "price", kind: decimal, values: decimals(6, 3)},
	{name: "money", kind: decimal, values: decimals(10, 2), read: "@::numeric"},
	{name: "bit(1)", kind: boolean, values: among("0", "1")},
	{name: "bit(12)", kind: bits, values: texts("01", 12, 12)},
	{name: "varbit(300)", kind: bits, values: texts("01", 200, 300).or("0", "1", "10")},
	{name: "time(3)", kind: clock, values: clocks, read: postgresMicros},
	{name: "timestamp(3)", kind: timestamp, values: postgresTimestamps, read: postgresMicros},
	{name: "timestamptz(3)", kind: instant, values: postgresTimestamps, read: postgresMicros},
	{name: "interval", kind: interval, values: among("0", "1 year", "3 days 04:05:06.75", "-1.5 seconds", "100 hours"),
		read: postgresMicros},
	{name: "hstore", kind: document, values: among("", "a=>1", `b=>NULL, "é 🚢"=>"a rather long value", a=>""`),
		read: "hstore_to_json(@)"},
	{name: "xml", kind: text, values: among("<a/>", `<ship name="é">a rather long value</ship>`), unordered: true},
	{name: "isbn", kind: text, values: among("0-393-04002-X", "978-3-16-148410-0")},
	{name: "tsvector", kind: text, values: among("a", "anchor:1 rope:2,4 compass:3A")},
	{name: "point", kind: figure, values: among("(0,0)", "(1.5,-2)", "(0.1,1e10)"), unordered: true},
	{name: "circle", kind: figure, values: among("<(0,0),1>", "<(1.5,-2),0.1>"), unordered: true},
	{name: "line", kind: figure, values: among("{1,-1,0}", "{0.5,2,3}"), unordered: true},
	{name: "lseg", kind: figure, values: among("[(0,0),(1,1)]", "[(1.5,-2),(3,4)]"), unordered: true},
	{name: "path", kind: figure, values: among("[(0,0),(1,1),(2,0)]", "[(1.5,-2),(3,4)]"), unordered: true},
	{name: "box", kind: figure, values: among("(1,1),(0,0)", "(3,4),(1.5,-2)"), unordered: true,
		read: "@[0]::text || point((@[0])[0], (@[1])[1]) || @[1] || point((@[1])[0], (@[0])[1])"},
	{name: "polygon", kind: figure, values: among("((0,0),(1,1),(2,0))", "((1.5,-2),(3,4),(0,9))"), unordered: true},
}

func arraysOf(elements []columnType) (arrays []columnType) {
	for _, t := range elements {
		t.name += "[]"
		t.array = true
		arrays = append(arrays, t)
	}
	return arrays
}
