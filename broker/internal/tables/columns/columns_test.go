package columns

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

func of(kind typed.Kind) *typed.Type { return &typed.Type{Kind: kind} }

func decimal(precision, scale int) *typed.Type {
	return &typed.Type{Kind: typed.Decimal, Precision: precision, Scale: scale}
}

func listOf(element *typed.Type) *typed.Type { return &typed.Type{Kind: typed.List, Element: element} }

func mapOf(key, value *typed.Type) *typed.Type {
	return &typed.Type{Kind: typed.Map, Key: key, Element: value}
}

// structOf returns a struct whose fields all have one type.
func structOf(field *typed.Type, names ...string) *typed.Type {
	t := of(typed.Struct)
	for _, name := range names {
		t.Fields = append(t.Fields, typed.Field{Name: name, Type: field})
	}
	return t
}

// evolve also checks that the result fits, and that the old schema is unchanged.
func evolve(t *testing.T, s *iceberg.Schema, payload *typed.Type) *iceberg.Schema {
	t.Helper()
	before := s.String()
	next, last, err := Evolve(s, s.HighestFieldID(), payload)
	if err != nil {
		t.Fatal(err)
	}
	_, fitted, _ := Match(s, payload)
	_, fits, _ := Match(next, payload)
	if !fits || fitted != (next == s) || last != next.HighestFieldID() || s.String() != before {
		t.Fatalf("from %s to %s: fitted %v, fits %v, last ID %d", s, next, fitted, fits, last)
	}
	return next
}

func TestEvolveKeepsIDs(t *testing.T) {
	nested := func(fields *typed.Type) *typed.Type { return structOf(listOf(mapOf(of(typed.String), fields)), "l") }
	s := evolve(t, Base(), nested(structOf(of(typed.Int), "a", "b")))
	s, last, err := Evolve(s, 50, nested(structOf(of(typed.Long), "c", "a")))
	if err != nil || last != 51 {
		t.Fatal(last, err)
	}
	value, _ := s.FindTypeByName("l.element.value")
	var got []string
	for _, f := range value.(*iceberg.StructType).FieldList {
		got = append(got, f.String())
	}
	if want := []string{"16: a: optional long", "17: b: optional int", "51: c: optional long"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestPromotions(t *testing.T) {
	for _, c := range []struct {
		column, payload *typed.Type
		want            string
	}{
		{of(typed.Int), of(typed.Long), "long"},
		{of(typed.Long), of(typed.Int), "long"},
		{of(typed.Float), of(typed.Double), "double"},
		{of(typed.Double), of(typed.Float), "double"},
		{of(typed.Double), of(typed.Int), "double"},
		{of(typed.Binary), of(typed.String), "binary"},
		{decimal(9, 2), decimal(20, 2), "decimal(20, 2)"},
		{decimal(9, 2), decimal(4, 2), "decimal(9, 2)"},
		{decimal(9, 2), decimal(20, 3), ""},
		{of(typed.Double), of(typed.Long), ""},
		{of(typed.Float), of(typed.Int), ""},
		{of(typed.Int), of(typed.Double), ""},
		{of(typed.String), of(typed.Binary), ""},
		{of(typed.Timestamp), of(typed.TimestampTZ), ""},
		{of(typed.Date), of(typed.Int), ""},
		{listOf(of(typed.Int)), of(typed.Int), ""},
		{of(typed.Int), listOf(of(typed.Int)), ""},
		{listOf(of(typed.Int)), mapOf(of(typed.Int), of(typed.Int)), ""},
		{of(typed.Int), structOf(of(typed.Int), "a"), ""},
	} {
		s, payload := evolve(t, Base(), structOf(listOf(c.column), "l")), structOf(listOf(c.payload), "l")
		if c.want != "" {
			if got, _ := evolve(t, s, payload).FindTypeByName("l.element"); got.String() != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			continue
		}
		_, _, err := Evolve(s, 0, payload)
		want := fmt.Sprintf(`"l.element" has the type %s, and the schema has %s`, describe(c.column), describe(c.payload))
		if !errors.Is(err, ErrIncompatible) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestLimitsAndInvalidTypes(t *testing.T) {
	var names []string
	for i := range MaxLeaves - 8 {
		names = append(names, fmt.Sprint("f", i))
	}
	deep := of(typed.Int)
	for range MaxDepth {
		deep = listOf(deep)
	}
	evolve(t, Base(), deep)
	full := evolve(t, Base(), structOf(of(typed.Int), names...))
	evolve(t, full, structOf(of(typed.Long), "f0"))
	if _, _, err := Evolve(full, 0, Raw); !errors.Is(err, ErrIncompatible) {
		t.Errorf("one column too many: %v", err)
	}
	for i, payload := range []*typed.Type{nil, of(0), of(typed.Struct), of(typed.List), of(typed.Map), listOf(deep),
		decimal(39, 0), decimal(0, 0), decimal(3, 4), structOf(Raw, "a", "a"), mapOf(listOf(Raw), Raw)} {
		if _, _, err := Evolve(Base(), 0, payload); !errors.Is(err, ErrIncompatible) {
			t.Errorf("type %d: %v", i, err)
		}
	}
}

func TestNames(t *testing.T) {
	names := []string{"id", "ID", "Id", "flotilla", "Flotilla", "flotilla_day", "_pos", "", "a.b", "a_b", "a\x00b",
		"user-id", "größe", "\xff", alias("ID"), strings.Repeat("n", 300)}
	s := evolve(t, evolve(t, Base(), structOf(Raw, "id")), structOf(Raw, names...))
	all, _, _ := Match(s, structOf(Raw, names...))
	folded := map[string]bool{RecordColumn: true}
	for i, name := range names {
		column, _ := s.FindFieldByID(all.Parts[i].ID)
		keeps := slices.Contains([]string{"id", "a_b", "user-id", "größe"}, name)
		if folded[fold(column.Name)] || keeps != (column.Name == name) {
			t.Errorf("the field %q has the column %q", name, column.Name)
		}
		folded[fold(column.Name)] = true
		alone, fits, _ := Match(s, structOf(Raw, name))
		if !fits || alone.Parts[0].ID != column.ID {
			t.Errorf("the field %q has another column in a later version", name)
		}
	}
	if got := alias("flotilla"); got != "flotilla_x03c71b9d" {
		t.Errorf("the alias of flotilla is %s, so existing tables would lose their column", got)
	}
}

func TestColumnsOfOtherPrograms(t *testing.T) {
	next := 100
	s, err := iceberg.AssignFreshSchemaIDs(Base(), func() int {
		next++
		return next
	})
	if err != nil {
		t.Fatal(err)
	}
	if m, err := MatchRecord(s); err != nil || m.ID != 101 || len(m.Parts) != len(Record.Fields) {
		t.Errorf("a renumbered table: %v, %v", m, err)
	}
	fields := append(s.Fields(), iceberg.NestedField{ID: 200, Name: "u", Type: iceberg.PrimitiveTypes.UUID})
	s = evolve(t, iceberg.NewSchema(0, fields...), Raw)
	if _, _, err := Evolve(s, 0, structOf(of(typed.String), "u")); !errors.Is(err, ErrIncompatible) {
		t.Errorf("a string in a uuid: %v", err)
	}
	fields[0].Type.(*iceberg.StructType).FieldList[1].Name = "position"
	if _, err := MatchRecord(iceberg.NewSchema(0, fields...)); err == nil {
		t.Error("MatchRecord accepted a renamed offset")
	}
}

func terms(texts ...string) (by []settings.PartitionField) {
	for _, text := range texts {
		transform, column, _ := strings.Cut(text, " ")
		by = append(by, settings.PartitionField{Transform: transform, Column: strings.Split(column, ".")})
	}
	return by
}

func describeSpec(spec iceberg.PartitionSpec) (out []string) {
	for _, f := range spec.Fields() {
		out = append(out, fmt.Sprint(f.FieldID, " ", f.Name))
	}
	return out
}

func TestSpec(t *testing.T) {
	s := evolve(t, Base(), structOf(of(typed.String), "id", "ID", "a-b", "a b", "1"))
	first, skipped := Spec(s, nil, 0, terms("day flotilla.timestamp", "hour flotilla.timestamp", "identity id",
		"identity id", "day id", "identity missing", "identity flotilla", "identity flotilla.headers.element.key",
		"zorder id", "bucket[0] id", "bucket[4] a-b", "bucket[4] a b", "identity 1", "identity flotilla.partition"))
	want := []string{"1000 flotilla_timestamp_day", "1001 id", "1002 flotilla_a_b_bucket_4",
		"1003 flotilla_a_b_bucket_4_1003", "1004 flotilla_1", "1005 flotilla_partition"}
	if got := describeSpec(first); !slices.Equal(got, want) || len(skipped) != 8 {
		t.Errorf("got %q, and skipped %q", got, skipped)
	}

	by := terms("truncate[2] ID", "identity id")
	second, _ := Spec(s, []iceberg.PartitionSpec{first}, 1010, by)
	want = []string{"1011 flotilla_" + alias("ID") + "_truncate_2", "1001 id"}
	if got := describeSpec(second); !slices.Equal(got, want) || second.ID() != 1 {
		t.Errorf("got %q with the ID %d", got, second.ID())
	}
	again, _ := Spec(s, []iceberg.PartitionSpec{first, second}, 1011, by)
	if !again.Equals(second) || !reflect.DeepEqual(describeSpec(again), want) {
		t.Errorf("got %s instead of %s", again, second)
	}
}

func TestSpecSkipsTermsThatCouldStopTheTable(t *testing.T) {
	s := evolve(t, Base(), structOf(decimal(9, 2), "a", "b"))
	for term, reason := range map[string]string{
		"identity b":                              "only one term",
		"truncate[10] b":                          "precision",
		"identity flotilla.key":                   "any length",
		"truncate[1025] flotilla.raw":             "any length",
		"truncate[2000000000] flotilla.partition": "width for an int",
	} {
		spec, skipped := Spec(s, nil, 0, terms("identity a", term, "bucket[4] b", "truncate[1024] flotilla.key"))
		if spec.NumFields() != 3 || len(skipped) != 1 || !strings.Contains(skipped[0], reason) {
			t.Errorf("%s: got %s, and skipped %q", term, spec, skipped)
		}
	}
}

func TestEvolveLimitsTheSizeOfSchemas(t *testing.T) {
	var names []string
	for i := range 1000 {
		names = append(names, fmt.Sprint(strings.Repeat("\x01", 250), i))
	}
	_, _, err := Evolve(Base(), 0, structOf(Raw, names...))
	if !errors.Is(err, ErrIncompatible) || !strings.Contains(err.Error(), "a schema of more than") {
		t.Errorf("a large schema: %v", err)
	}
	fields := evolve(t, Base(), structOf(Raw, names[:100]...)).Fields()
	evolve(t, iceberg.NewSchema(50, fields...), Raw)
	old := iceberg.NewSchema(200, fields...)
	evolve(t, old, structOf(Raw, names[0]))
	if _, _, err := Evolve(old, 0, Raw); !errors.Is(err, ErrIncompatible) {
		t.Errorf("a long history: %v", err)
	}
}

func FuzzNames(f *testing.F) {
	f.Add("a", "A", "a.b")
	f.Add("ſ", "S", "")
	f.Fuzz(func(t *testing.T, a, b, c string) {
		if a == b || b == c || a == c {
			return
		}
		s := evolve(t, evolve(t, Base(), structOf(Raw, a, b)), structOf(Raw, c, b))
		folded := map[string]bool{}
		for _, column := range s.Fields() {
			folded[fold(column.Name)] = true
		}
		if len(folded) != 4 {
			t.Errorf("got %s", s)
		}
	})
}
