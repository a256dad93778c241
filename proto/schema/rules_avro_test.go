package schema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/avro"
)

func record(fields string) string { return `{"type":"record","name":"R","fields":[` + fields + `]}` }
func withField(typ string) string { return record(`{"name":"a","type":` + typ + `}`) }
func enum(rest string) string     { return `{"type":"enum","name":"E","symbols":` + rest + `}` }

func linkedList(typ string) string {
	return record(`{"name":"next","type":["null","R"]},{"name":"a","type":"` + typ + `"}`)
}

func decimal(precision, scale int) string {
	return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, precision, scale)
}

// avroRules follows the sections of the Avro 1.12 specification that the comments name.
var avroRules = []ruleCase{
	// Schema Resolution: promotions, arrays, maps and recursion.
	{"TYPE_MISMATCH", "R.a", withField(`"int"`), withField(`"long"`), withField(`"boolean"`)},
	{"TYPE_MISMATCH", "int", `"long"`, `"float"`, `"int"`},
	{"TYPE_MISMATCH", "long", `"float"`, `"double"`, `"long"`},
	{"TYPE_MISMATCH", "null", `"string"`, `"bytes"`, `"null"`},
	{"TYPE_MISMATCH", "double", `"bytes"`, `"string"`, `"double"`},
	{"TYPE_MISMATCH", "array", `{"type":"array","items":"long"}`,
		`{"type":"array","items":"double"}`, `{"type":"array","items":"int"}`},
	{"TYPE_MISMATCH", "map", `{"type":"map","values":"long"}`,
		`{"type":"map","values":"double"}`, `{"type":"map","values":"int"}`},
	{"TYPE_MISMATCH", "R.a", linkedList("long"), linkedList("double"), linkedList("int")},
	// Schema Resolution: unions on either or both sides.
	{"TYPE_MISMATCH", "int", `["int","long"]`, `"long"`, `"int"`},
	{"MISSING_UNION_BRANCH", "R.a", withField(`"int"`), withField(`["null","long"]`), withField(`["null","string"]`)},
	{"MISSING_UNION_BRANCH", "union", `["null","int"]`, `["int","string","null"]`, `["int","string"]`},
	// Schema Resolution: named types.
	{"READER_FIELD_MISSING_DEFAULT_VALUE", "R.b", withField(`"int"`),
		record(`{"name":"b","type":"int","default":1}`), record(`{"name":"b","type":"int"}`)},
	{"MISSING_ENUM_SYMBOLS", "E", enum(`["A","B"]`), enum(`["C","B","A"]`), enum(`["A"]`)},
	{"MISSING_ENUM_SYMBOLS", "E", enum(`["A","B"]`), enum(`["A"],"default":"A"`), enum(`["A","C"]`)},
	{"FIXED_SIZE_MISMATCH", "F", `{"type":"fixed","name":"F","size":16}`,
		`{"type":"fixed","name":"other.F","size":16}`, `{"type":"fixed","name":"F","size":17}`},
	{"READER_FIELD_MISSING_DEFAULT_VALUE", "R.a", record(""),
		withField(`["null","int"],"default":null`), withField(`["null","int"]`)},
	// Aliases.
	{"NAME_MISMATCH", "S", record(""),
		`{"type":"record","name":"S","aliases":["R"],"fields":[]}`, `{"type":"record","name":"S","fields":[]}`},
	{"READER_FIELD_MISSING_DEFAULT_VALUE", "R.b", record(`{"name":"a","type":"int","aliases":["b"]}`),
		record(`{"name":"b","type":"int","aliases":["a"]}`), record(`{"name":"b","type":"int"}`)},
	{"AMBIGUOUS_ALIAS", "R.c", record(`{"name":"a","type":"int"},{"name":"b","type":"int"}`),
		record(`{"name":"c","type":"int","aliases":["a"]}`), record(`{"name":"c","type":"int","aliases":["a","b"]}`)},
	// Logical Types, Decimal. A higher precision loses nothing, so it is accepted.
	{"DECIMAL_MISMATCH", "bytes", decimal(4, 2), decimal(5, 2), decimal(4, 1)},
	{"DECIMAL_MISMATCH", "bytes", decimal(4, 2), `"bytes"`, decimal(3, 2)},
}

func TestAvroVerdictsMatchTheLibrary(t *testing.T) {
	schemas := map[*Schema]*avro.Schema{}
	for _, c := range avroRules {
		for _, text := range []string{c.writer, c.accepted, c.rejected} {
			// Unlike the specification, the library gives a nullable field an implicit default.
			if c.rule != "DECIMAL_MISMATCH" && !strings.Contains(text, `"type":["null"`) {
				schemas[mustParse(t, Avro, text)] = avro.MustParse(text)
			}
		}
	}
	for r := range schemas {
		for w := range schemas {
			got, want := Check(r, w), avro.CheckCompatibility(schemas[w], schemas[r])
			if (got == nil) != (want == nil) {
				t.Errorf("reader %s, writer %s: got %v, want %v", r.Text(), w.Text(), got, want)
			}
		}
	}
}
