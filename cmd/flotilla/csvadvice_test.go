package main

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

var (
	shellWord  = regexp.MustCompile(`'[^']*'|\S+`)
	firstWord  = regexp.MustCompile(`(?m)^\S+ `)
	resumeFlag = regexp.MustCompile(`--from-line \d+`)
)

// csvLoader loads files into one topic.
type csvLoader struct {
	*inputTest
	name, consumed string
}

func (t *inputTest) csvLoader(name string) *csvLoader {
	t.topic(name, "retention.ms=-1")
	return &csvLoader{inputTest: t, name: name}
}

// load takes flags as they are typed in a shell. It returns the new values, and the timestamps that a column sets.
func (l *csvLoader) load(input, flags string) (result, string) {
	args := []string{"produce", l.name, "--csv"}
	for _, word := range shellWord.FindAllString(flags, -1) {
		args = append(args, strings.Trim(word, "'"))
	}
	got, before := l.cli(input, args...), l.consumed
	l.consumed = l.exits(cli.ExitOK, "consume", l.name, "--until", "end", "--decode", "--readable",
		"--format", `%T %s\n`).stdout
	records := strings.TrimPrefix(l.consumed, before)
	if !strings.Contains(flags, "--timestamp-column") {
		records = firstWord.ReplaceAllString(records, "")
	}
	return got, strings.ReplaceAll(records, "\n", "")
}

// avro registers a record whose fields are given as NAME:TYPE. A type may be a logical one.
func (t *inputTest) avro(subject string, nullable bool, fields ...string) {
	for i, field := range fields {
		name, kind, _ := strings.Cut(field, ":")
		definition := `"` + kind + `"`
		if kind == "date" {
			definition = `{"type":"int","logicalType":"date"}`
		} else if strings.Contains(kind, "time") {
			definition = `{"type":"long","logicalType":` + definition + `}`
		}
		if nullable {
			definition = `["null",` + definition + `]`
		}
		fields[i] = fmt.Sprintf(`{"name":%q,"type":%s}`, name, definition)
	}
	t.given(`{"type":"record","name":"R","fields":[`+strings.Join(fields, ",")+`]}`,
		"schema register "+subject+" - --type avro", cli.ExitOK)
}

// testExports starts each file without flags, and adds only those that the command asks for.
func testExports(t *inputTest) {
	l := t.csvLoader("exports")
	t.avro("exports", true, "id:int", "title:string", "paid:boolean", "price:double", "day:date",
		"seen:local-timestamp-millis", "sent:timestamp-micros")
	const (
		table = `{"id":1,"title":"\"Heroes\" (live), Zoë","paid":true,"price":12.5,"day":"2026-01-31",` +
			`"seen":"2026-01-31T15:04:05.000","sent":"2026-01-31T15:04:05.000000Z"}` +
			`{"id":2,"title":"C:\\new\nline","paid":false,"price":3,"day":"2026-07-01",` +
			`"seen":"2026-07-01T08:00:00.000","sent":"2026-07-01T08:00:00.000000Z"}` +
			`{"id":100000,"title":null,"paid":null,"price":null,"day":null,"seen":null,"sent":null}`
		zone, escapes, dates = "--time-zone Europe/Berlin", "--quoting backslash", "--time-format '%m/%d/%Y'"
		columns              = "--columns 'column1,column2,column3,column4,column5,column6,column7'"
	)
	branch := regexp.MustCompile(`\{"(?:int|long|string|boolean|double)":([^}]*)\}`)
	for file, advice := range map[string][]string{
		"postgresql.csv": nil, "pandas.csv": nil, "pandas.tsv": nil,
		"postgresql.tsv":      {columns, escapes},
		"mariadb.tsv":         {zone, escapes, "--null 'NULL'"},
		"mariadb-outfile.tsv": {columns, zone, escapes},
		"sqlite.csv":          {zone},
		"r.csv":               {zone, "--null 'NA'"},
		"r-csv2.csv":          {"--decimal-mark ','", zone, "--null 'NA'"},
		"excel.csv":           {"--encoding windows-1252", zone, dates},
		"excel-macintosh.csv": {"--encoding macintosh", zone, dates},
		"excel-utf8.csv":      {zone, dates},
		"excel-unicode.tsv":   {zone, dates},
	} {
		flags := "--value-subject exports -f testdata/exports/" + file
		got, records := l.load("", flags)
		for _, flag := range advice {
			t.says(got, flag)
			flags += " " + strings.Replace(flag, columns, "--columns id,title,paid,price,day,seen,sent", 1)
			got, records = l.load("", flags)
		}
		want := table
		if strings.HasPrefix(file, "excel") { // which omits the seconds
			want = strings.ReplaceAll(table, ":05.", ":00.")
		}
		records = branch.ReplaceAllString(records, "$1")
		if got.code != cli.ExitOK || records != want || strings.Contains(got.stderr, "--") {
			t.Errorf("%s: %+v\nstored %s\nwant   %s", flags, got, records, want)
		}
	}
}

// testAdvice resumes each refused file with the flags that its error names.
func testAdvice(t *inputTest) {
	l := t.csvLoader("advice")
	t.avro("a-b", false, "a:string", "b:string")
	t.avro("a-int", false, "a:int")
	t.avro("a-millis", false, "a:timestamp-millis")
	t.avro("a-micros", false, "a:timestamp-micros")
	t.avro("a-local", false, "a:local-timestamp-millis")
	const plain, joined = `{"a":"1","b":"2"}`, "a\tb\n1\t2\n3\t\"x\n4\ty\"\n"
	for _, c := range []struct{ input, flags, advice, want string }{
		{"Parts\n\na;b\n1;2\n", "", "--header-line 3", plain},
		{"Parts\n,a,b\n0,1,2\n", "", "--header-line 2", `{"column1":"0","a":"1","b":"2"}`},
		{"a,2026\n1,2\n", "", "--header-line 1", `{"a":"1","2026":"2"}`},
		{"1,2\n", "", "--columns 'column1,column2'", `{"column1":"1","column2":"2"}`},
		{"1,\n3,4\n", "", "--columns 'column1,column2'", `{"column1":"1","column2":""}{"column1":"3","column2":"4"}`},
		{"a,x\n1,2\n", "--columns a,b", "--header-line 1", plain},
		{"a,,b\n1,x,2\n", "", "--header-line 1 --columns 'a,column2,b'", `{"a":"1","column2":"x","b":"2"}`},
		{"a,,b\n1,x,\n", "", "--header-line 1 --columns 'a,column2,b'", `{"a":"1","column2":"x","b":""}`},
		{"a\tb\nx\t1\t2\n", "", "--header-line 1 --columns 'column1,a,b'", `{"column1":"x","a":"1","b":"2"}`},
		{"a,b\n1,2,\n", "", "--header-line 1 --columns 'a,b,'", plain},
		{"a,a\n1,2\n", "--key-column a", "--header-line 1 --columns 'a,a_2'", `{"a":"1","a_2":"2"}`},
		{"a,b,c\n1,2,3\n", "--value-subject a-int", "--header-line 1 --columns 'a,,'", `{"a":1}`},
		{",a\nada,1\n", "--value-subject a-int", "--header-line 1 --columns ',a'", `{"a":1}`},
		{"A,B\n1,2\n", "--value-subject a-b", "--header-line 1 --columns 'a,b'", plain},
		{"a\tb,c\n1\t2,5\n", "", `--delimiter '\t'`, `{"a":"1","b,c":"2,5"}`},
		{joined, "", "--quoting none", plain + `{"a":"3","b":"\"x"}{"a":"4","b":"y\""}`},
		{joined, "", "--quoting double", plain + `{"a":"3","b":"x\n4\ty"}`},
		{"a\tb\n1\t\"x\n1\t2\n", "", "--quoting none", `{"a":"1","b":"\"x"}` + plain},
		{"a,b\n1,\"x\n1,2\n", "--max-line-bytes 6", "--quoting none", `{"a":"1","b":"\"x"}` + plain},
		{"a\nx\\\n", "--quoting backslash", "--quoting none", `{"a":"x\\"}`},
		{"a\x00\r\x00\n\x001\x00", "", "--encoding utf-16le", `{"a":"1"}`},
		{"\x00a\x00\r\x00\n\x001", "", "--encoding utf-16be", `{"a":"1"}`},
		{"a\n202601311504\n", "--timestamp-column a", "--time-format 'a=%Y%m%d%H%M'", `1769871840000 {"a":"202601311504"}`},
		{"a\n2026013115\n", "--timestamp-column a", "--time-format 'a=unix-s'", `2026013115000 {"a":"2026013115"}`},
		{"a\n1769871845000\n864000000\n", "--value-subject a-millis", "--time-format 'a=unix-ms'",
			`{"a":"2026-01-31T15:04:05.000Z"}{"a":"1970-01-11T00:00:00.000Z"}`},
		{"a,b\n1,2\n3\n", "", "--pad-rows", plain + `{"a":"3","b":""}`},
		{"a\n1769871845123456\n", "--value-subject a-millis", "--time-format 'a=unix-us'",
			`{"a":"2026-01-31T15:04:05.123Z"}`},
		{"a\n1769871845123\n", "--value-subject a-micros", "--time-format 'a=unix-ms'",
			`{"a":"2026-01-31T15:04:05.123000Z"}`},
		{"a\n2026-01-31 16:04+01\n", "--value-subject a-local", "--time-zone UTC", `{"a":"2026-01-31T15:04:00.000"}`},
	} {
		refused, before := l.load(c.input, c.flags)
		t.says(refused, c.advice)
		got, after := l.load(c.input, c.flags+" "+c.advice+" "+resumeFlag.FindString(refused.stdout))
		if refused.code != cli.ExitBadData || got.code != cli.ExitOK || before+after != c.want {
			t.Errorf("%q: %+v, then %+v\nstored %s, want %s", c.input, refused, got, before+after, c.want)
		}
	}
	const twoFiles = "a,b\na,b\n1,2\n"
	t.given(twoFiles, "produce advice --csv", cli.ExitBadData, "--on-error skip")
	if got, records := l.load(twoFiles, "--on-error skip"); records != plain {
		t.Errorf("%+v stored %s", got, records)
	}
}

func testCSVForms(t *inputTest) {
	l := t.csvLoader("forms")
	t.given(`syntax="proto3"; import "google/protobuf/timestamp.proto"; message R { google.protobuf.Timestamp a_b=1; }`,
		"schema register time-proto - --type protobuf", cli.ExitOK)
	t.given(`{"type":"object","properties":{"a":{"type":"string","format":"date-time"}}}`,
		"schema register time-json - --type json", cli.ExitOK)
	t.given(`{"type":"record","name":"R","fields":[{"name":"a","type":["string",{"type":"int","logicalType":"date"}]}]}`,
		"schema register time-union - --type avro", cli.ExitOK)
	t.avro("a-double", false, "a:double")
	for _, c := range []struct{ input, flags, warning, want string }{
		{"a,a,a_2\n1,2,3\n", "", `becomes "a_3"`, `{"a":"1","a_3":"2","a_2":"3"}`},
		{"a\r1\r\n\"x\ry\"\r", "", "", `{"a":"1"}{"a":"x\ny"}`},
		{"a\r\r\nx\ry\n", "", "", `{"a":"x\ry"}`},
		{"a\tb\n\"x\" y\t1\n\"z\"\t2\n", "", "", `{"a":"\"x\" y","b":"1"}{"a":"\"z\"","b":"2"}`},
		{"a\n1769871845\n", "--timestamp-column a", "Unix seconds", `1769871845000 {"a":"1769871845"}`},
		{"a\nNA\n", "", "--null 'NA'", `{"a":"NA"}`},
		{"a,b,c\n\"\n\",NA,\"NA\"\n", "--null NA", "", `{"a":"\n","b":null,"c":"NA"}`},
		{"a,b,c\n1,,\"\"\n", "--null ''", "", `{"a":"1","b":null,"c":""}`},
		{"a\tb\n\\N\t\\\\N\n", "--quoting backslash", "", `{"a":null,"b":"\\N"}`},
		{"\ufeffa\nü\n", "--encoding latin1", "", `{"a":"ü"}`},
		{"a\n\x81\n", "--encoding cp850", "", `{"a":"ü"}`},
		{"a\n-Inf\n", "--value-subject a-double", "", `{"a":"-Infinity"}`},
		{"a\nNA\n", "--value-subject time-union", "--null", `{"a":{"string":"NA"}}`},
		{"aB\n2026-01-31 16:04:05+01\n", "--value-subject time-proto", "", `{"aB":"2026-01-31T15:04:05Z"}`},
		{"a\n2026-01-31 16:04:05+01\n2026-01-31T16:04:05+01:00\n2026-01-31 16:04\n", "--value-subject time-json",
			"--time-zone", `{"a":"2026-01-31T15:04:05Z"}{"a":"2026-01-31T16:04:05+01:00"}{"a":"2026-01-31 16:04"}`},
	} {
		got, records := l.load(c.input, c.flags)
		t.says(got, c.warning)
		if got.code != cli.ExitOK || records != c.want || c.warning == "" && got.stderr != "" {
			t.Errorf("%q: %+v\nstored %s, want %s", c.input, got, records, c.want)
		}
	}
	for _, flags := range []string{"--quoting x", "--encoding x", "--time-zone x", "--time-format %Y-%M-%d",
		"--time-format yyyy", "--columns a,a", "--columns ,"} {
		t.given("", "produce forms --csv "+flags, cli.ExitUsage, strings.Fields(flags)[0])
	}
	for flags, want := range map[string]string{
		"--time-zone UTC": "need --timestamp-column", "--timestamp-column a --time-format b=%Y": `"b" is not one`,
		"--key-column a --null x": "the key is null",
	} {
		t.given("a\nx\n", "produce forms --csv "+flags, cli.ExitBadData, want)
	}
	t.given("\x81\n", "produce forms --encoding shift_jis", cli.ExitBadData, "line 1 is not valid shift_jis")
}
