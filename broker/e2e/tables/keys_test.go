package tables

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit/edittest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// startWithColumns starts one broker that decodes keys.
func startWithColumns(t *testing.T) *site {
	s := start(t, builtinCatalog(t), 1)
	s.until("the feature level", func() bool { return s.broker().Metadata(nil).Level >= feature.TableColumns })
	return s
}

// awaitColumns waits until the live rows of a table have the wanted values, in any order. The text of a row has the
// value of each column in paths, or - for null. An error row ends with an exclamation mark.
func (s *site) awaitColumns(topic, paths string, want ...string) {
	s.Helper()
	slices.Sort(want)
	s.c.Eventually("the rows of "+topic, func() error {
		m, err := s.metadata(topic)
		if err != nil {
			return err
		}
		rows, err := edittest.LiveRows(s.Context(), s.files(m.Location), m)
		var got []string
		for _, r := range rows {
			got = append(got, project(r.Columns, paths))
		}
		slices.Sort(got)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	})
}

func project(columns map[string]any, paths string) string {
	var texts []string
	for path := range strings.FieldsSeq(paths) {
		switch value := valueAt(columns, path).(type) {
		case nil:
			texts = append(texts, "-")
		case []byte:
			texts = append(texts, string(value))
		default:
			texts = append(texts, fmt.Sprint(value))
		}
	}
	if valueAt(columns, "flotilla.error") != nil {
		texts = append(texts, "!")
	}
	return strings.Join(texts, " ")
}

func valueAt(value any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		parent, _ := value.(map[string]any)
		value = parent[name]
	}
	return value
}

// pair returns a record of the topic t. An empty key or value is null.
func pair(key, value string) *client.Record {
	return &client.Record{Topic: "t", Key: append([]byte(nil), key...), Value: append([]byte(nil), value...)}
}

// embedded returns a struct as JsonConverter writes it.
func embedded(fields, payload string) string {
	return `{"schema":{"type":"struct","fields":[` + fields + `]},"payload":` + payload + `}`
}

func TestKeysBecomeColumnsInEveryMode(t *testing.T) {
	t.Parallel()
	for _, mode := range []settings.Mode{settings.Raw, settings.Schema, settings.Latest} {
		for _, upsert := range []bool{false, true} {
			t.Run(fmt.Sprint(mode, " upsert=", upsert), func(t *testing.T) {
				t.Parallel()
				s := startWithColumns(t)
				s.c.CreateTopic("t", 1, 1, tableSettings(mode, settings.UpsertKey, fmt.Sprint(upsert))...)
				// Keys and values have one schema, with one ID.
				own, other := s.register("t-key", avroNamed), s.register("other-key", avroID)
				s.register("t-value", avroNamed)
				value, id := own+avroLong(7)+avroString("v"), "7"
				switch mode {
				case settings.Latest:
					value = `{"id":7,"name":"v"}`
				case settings.Raw:
					id = "-"
				}
				first, second := own+avroLong(1)+avroString("a"), own+avroLong(2)+avroString("b")
				long, cut := other+avroLong(100_000), own+avroLong(3)
				s.send(pair(first, value), pair(second, ""), pair(long, value), pair(cut, value))
				want := []string{id + " 1 a " + first, id + " - - " + long, id + " - - " + cut}
				if !upsert {
					want = append(want, "- 2 b "+second)
				}
				s.awaitColumns("t", "id flotilla_key.id flotilla_key.name flotilla.key", want...)
			})
		}
	}
}

func TestKeysPartitionATableAndMakeNoErrorRows(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.c.CreateTopic("t", 1, 1, tableSettings(settings.Schema, settings.PartitionByKey, "flotilla_key.region")...)
	region := func(name string) string {
		return embedded(`{"field":"region","type":"string"}`, `{"region":"`+name+`"}`)
	}
	value := embedded(`{"field":"n","type":"int32"},{"field":"flotilla_key","type":"int32"}`, `{"n":1,"flotilla_key":2}`)
	late := embedded(`{"field":"day","type":"int32","name":"io.debezium.time.Date"}`, `{"day":5000000}`)
	tooLong := region(strings.Repeat("x", 2000))
	s.send(pair(region("eu"), value), pair(region("us"), "no schema"), pair(region("us"), late),
		pair(tooLong, value), pair(tooLong, late), pair(late, value),
		pair(embedded(`{"field":"region","type":"array","items":{"type":"int8"}}`, `{"region":[]}`), value),
		pair(`{"schema":{"type":"int64"},"payload":5}`, value))
	s.awaitColumns("t", "flotilla.offset flotilla_key.region flotilla_key.value n",
		"0 eu - 1", "1 us - - !", "2 us - - !", "3 - - 1", "4 - - - !", "5 - - 1", "6 - - 1", "7 - 5 1")

	m := s.mustMetadata("t")
	files, _, err := edittest.Entries(t.Context(), s.files(m.Location), m)
	s.must(err)
	rows := map[string]int64{}
	for _, f := range files {
		for _, partition := range f.File.Partition {
			rows[string(partition)] += f.File.Rows
		}
	}
	if got := fmt.Sprint(rows); got != "map[eu:1 us:2]" {
		t.Errorf("the partitions have the rows %s", got)
	}
}

func TestKeyColumnsNeedTheirFeatureLevel(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1, func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: 1, Newest: feature.TableColumns - 1}
	})
	s.createRaw("t")
	s.send(pair(s.register("t-key", avroID)+avroLong(1), "v"))
	s.awaitColumns("t", "flotilla_key value", "- v")
}

func TestBinaryKeysInAClusterWithoutSchemas(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.createRaw("t")
	const long, guid = "\x00\x00\x00\x00\x01\x00\x00\x02", "\x01sixteen bytes and more"
	s.send(pair(long, "a"), pair(guid, "b"))
	s.awaitColumns("t", "flotilla_key value", "- a", "- b")
}

func TestKeysOfDifferentRecordsStayApart(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.createRaw("t", settings.UpsertKey, "true")
	key := func(name string) string {
		return `{"schema":{"type":"struct","name":"` + name + `","fields":[{"field":"id","type":"int32"}]},` +
			`"payload":{"id":1}}`
	}
	s.send(pair(key("shop.customers.Key"), "customer"), pair(key("shop.orders.Key"), "order"))
	s.awaitColumns("t", "flotilla_key.id value", "1 customer", "1 order")
}

func TestANullPayloadRemovesItsKey(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.c.CreateTopic("t", 1, 1, tableSettings(settings.Schema, settings.UpsertKey, "true")...)
	const n = `{"field":"n","type":"int32"}`
	s.send(pair("a", embedded(n, `{"n":1}`)), pair("b", embedded(n, `{"n":2}`)), pair("a", embedded(n, "null")),
		pair("b", `{"schema":null,"payload":null}`), pair("c", embedded(n, `{"n":null}`)))
	s.awaitColumns("t", "flotilla.key n", "c -")
}

func TestAKeyWithALogicalTypeKeepsTheStruct(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.createRaw("t")
	const number = `{"schema":{"type":"struct","name":"io.debezium.data.VariableScaleDecimal","fields":[` +
		`{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]},"payload":{"scale":2,"value":"AQ=="}}`
	s.send(pair(number, "a"), pair(embedded(`{"field":"id","type":"int32"}`, `{"id":1}`), "b"))
	s.awaitColumns("t", "flotilla_key.scale flotilla_key.id", "2 -", "- 1")
}

// The first subject is that of a topic that was restored under another name.
func TestKeysOfOtherSubjectsAreComparedByValue(t *testing.T) {
	t.Parallel()
	for _, subject := range []string{"earlier-key", "R", "t-R"} {
		t.Run(subject, func(t *testing.T) {
			s := startWithColumns(t)
			s.createRaw("t", settings.UpsertKey, "true")
			narrow := s.register(subject, client.Schema{Text: strings.Replace(avroID.Text, "long", "int", 1)})
			wide := s.register(subject, avroID)
			s.send(pair(narrow+avroLong(1), "old"), pair(narrow+avroLong(2), "old"),
				pair(wide+avroLong(1), "new"), pair(wide+avroLong(2), ""))
			s.awaitColumns("t", "value", "new")
			s.awaitTable("t", "is certain", func(t tables.Table) bool { return t.Rows == 1 && t.Reason == "" })
			s.send(pair("no schema", "other"))
			s.awaitTable("t", "warns", func(t tables.Table) bool { return strings.Contains(t.Reason, "by their bytes") })
		})
	}
}

func TestLongsThatFitOtherSubjectsStayApart(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.createRaw("t", settings.UpsertKey, "true")
	narrow := s.register("other-key", client.Schema{Text: strings.Replace(avroID.Text, "long", "int", 1)})
	wide := s.register("other-key", avroID)
	s.send(pair(narrow+"\x00\x00\x01", "a"), pair(wide+"\x00\x00\x01", "b"),
		pair(narrow+avroLong(100_000), "c"), pair(wide+avroLong(100_000), "d"))
	s.awaitColumns("t", "value", "a", "b", "c", "d")
	s.awaitTable("t", "is certain", func(t tables.Table) bool { return t.Rows == 4 && t.Reason == "" })
}
