package seeded

import (
	"slices"
	"strings"
)

// MySQL has the types of MySQL 8. Its statements need the SQL mode NO_BACKSLASH_ESCAPES and the time zone UTC.
var MySQL = &Dialect{
	types: mysqlTypes,
	widenings: map[string]string{
		"tinyint": "smallint", "smallint": "integer", "integer": "bigint", "bigint": "decimal(38,10)",
		"integer unsigned": "bigint unsigned", "decimal(7,2)": "decimal(12,2)", "decimal(12,2)": "decimal(38,10)",
		"char(30)": "varchar(40)", "time(3)": "time(6)", "datetime": "datetime(3)", "datetime(3)": "datetime(6)",
		"timestamp": "timestamp(3)", "timestamp(3)": "timestamp(6)",
	},
	modes: map[string][]string{
		timeMode:     {"adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds"},
		decimalMode:  {"precise", "string", "double"},
		binaryMode:   {"bytes", "base64", "base64-url-safe", "hex"},
		unsignedMode: {"long", "precise"},
	},
	object:          "json_object",
	asText:          "cast(%s AS char)",
	retype:          "MODIFY %s %s",
	unlessDuplicate: func(statement string) string { return strings.Replace(statement, " ", " IGNORE ", 1) },
}

const mysqlMicros = "timestampdiff(microsecond, '1970-01-01', @)"

var mysqlTypes = slices.Concat(
	[]columnType{
		{name: "boolean", kind: boolean, values: among("0", "1")},
		{name: "tinyint", kind: integer, values: signed(8)},
		{name: "smallint", kind: integer, values: signed(16)},
		{name: "mediumint", kind: integer, values: signed(24)},
		{name: "integer", kind: integer, values: signed(32)},
		{name: "bigint", kind: integer, values: signed(64)},
		{name: "tinyint unsigned", kind: integer, values: unsigned(8)},
		{name: "smallint unsigned", kind: integer, values: unsigned(16)},
		{name: "mediumint unsigned", kind: integer, values: unsigned(24)},
		{name: "integer unsigned", kind: integer, values: unsigned(32)},
		{name: "bigint unsigned", kind: integer, values: unsigned(64)},
		{name: "float", kind: single, values: singles},
		{name: "double", kind: double, values: doubles},
		{name: "decimal", kind: decimal, values: decimals(10, 0)},
		{name: "decimal(7,2)", kind: decimal, values: decimals(5, 2).or("-26588.24")}, // 1234 in base64
		{name: "decimal(12,2)", kind: decimal, values: decimals(10, 2)},
		{name: "decimal(38,10)", kind: decimal, values: decimals(28, 10)},
		{name: "decimal(65,30)", kind: decimal, values: decimals(35, 30)},
		{name: "bit(1)", kind: boolean, values: among("0", "1"), write: "b@", read: "bin(@)"},
		{name: "bit(12)", kind: bits, values: texts("01", 1, 12), write: "b@", read: "bin(@)"},
		{name: "bit(64)", kind: bits, values: texts("01", 64, 64).or("0", "1"), write: "b@", read: "bin(@)"},
		{name: "varchar(9) charset latin1", kind: text, values: texts("abé ", 0, 9)},
		{name: "nvarchar(9)", kind: text, values: texts("abé日", 0, 9)},
		{name: "enum('calm','very well','x')", kind: text, values: among("calm", "very well", "x")},
		{name: "set('a','b','c')", kind: text, values: among("", "a", "c,a", "a,b,c")},
		{name: "json", kind: document, values: documents, unordered: true},
		{name: "year", kind: integer, values: among("1901", "1970", "2027", "2155")},
		{name: "date", kind: date, values: dates, read: mysqlMicros},
		mysqlGeometry("geometry", "POINT(1 2)", "LINESTRING(0 0,1.5 2)"),
		mysqlGeometry("point", "POINT(0 0)", "POINT(1.5 -2)"),
		mysqlGeometry("linestring", "LINESTRING(0 0,1 1)", "LINESTRING(0 0,1.5 2,3 4)"),
		mysqlGeometry("polygon", "POLYGON((0 0,1 1,2 0,0 0))", "POLYGON((0 0,1.5 3,2 0,0 0))"),
		mysqlGeometry("multipoint", "MULTIPOINT(0 0)", "MULTIPOINT(0 0,1.5 2)"),
		mysqlGeometry("multilinestring", "MULTILINESTRING((0 0,1 1))", "MULTILINESTRING((0 0,1 1),(2 2,3 4))"),
		mysqlGeometry("multipolygon", "MULTIPOLYGON(((0 0,1 1,2 0,0 0)))", "MULTIPOLYGON(((0 0,1 3,2 0,0 0)))"),
		mysqlGeometry("geometrycollection", "GEOMETRYCOLLECTION(POINT(1 2))", "GEOMETRYCOLLECTION(POINT(3 4))"),
	},
	columnType{kind: text, values: words}.named("char(30)", "varchar(40)"),
	columnType{kind: text, values: words, unordered: true}.named("tinytext", "text", "mediumtext", "longtext"),
	columnType{kind: binary, values: octets, write: "x@", read: "hex(@)"}.named("binary(30)", "varbinary(40)"),
	columnType{kind: binary, values: octets, write: "x@", read: "hex(@)", unordered: true}.
		named("tinyblob", "blob", "mediumblob", "longblob"),
	columnType{kind: clock, values: clocks.rarely("838:59:59", "-12:30:00"),
		read: "floor(time_to_sec(@)) * 1000000 + microsecond(@)"}.named("time", "time(3)", "time(6)"),
	columnType{kind: timestamp, values: timestamps, read: mysqlMicros}.named("datetime", "datetime(3)", "datetime(6)"),
	columnType{kind: instant, values: instants, read: mysqlMicros}.named("timestamp", "timestamp(3)", "timestamp(6)"),
)

func mysqlGeometry(name string, values ...string) columnType {
	return columnType{name: name, kind: geometry, values: among(values...), unordered: true,
		write: "st_geomfromtext(@, 3857)", read: "concat(st_srid(@), ' ', hex(st_asbinary(@)))"}
}
