package csvrows

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

type scannedLines struct{ *bufio.Scanner }

func (scannedLines) Ready() bool { return true }

func (l scannedLines) Next() ([]byte, error) {
	if ok := l.Scan(); !ok {
		return nil, io.EOF
	}
	return l.Bytes(), nil
}

// readAll returns the header and the rows before the first error.
func readAll(input string, o Options) ([][]string, error) {
	o.MaxRowBytes = 100
	r, err := NewReader(scannedLines{bufio.NewScanner(strings.NewReader(input))}, o)
	if err != nil {
		return nil, err
	}
	rows := [][]string{r.Columns}
	for {
		switch row, err := r.Next(); {
		case err == io.EOF:
			return rows, nil
		case err != nil:
			return rows, err
		case row.Err != nil:
			return rows, fmt.Errorf("line %d: %w", row.Line, row.Err)
		case row.Cells != nil:
			rows = append(rows, row.Cells)
		}
	}
}

func TestSavedFormsGiveTheSameRows(t *testing.T) {
	const want = `[["id" "name"] ["007" "a, b"] ["8" "5\" nail"]]`
	for input, o := range map[string]Options{
		"id,name\n007,\"a, b\"\n8,\"5\"\" nail\"\n":      {},
		"id;name\r\n007;a, b\r\n8;5\" nail":              {},
		"id\tname\n007\ta, b\n8\t5\" nail\n\x1a":         {},
		"id, name\n007, \"a, b\"\n8, \"5\"\" nail\"\n":   {},
		";;\n;id;name;\n\n;007;a, b;\n;;;\n;8;5\" nail;": {},
		"sep=|\nid|name\n007|a, b\n8|5\" nail":           {},
		"Parts\n\nid;name\n007;a, b\n8;5\" nail":         {HeaderLine: 3},
		"id:name\n007:a, b\n8:5\" nail":                  {Delimiter: ':'},
	} {
		if rows, err := readAll(input, o); err != nil || fmt.Sprintf("%q", rows) != want {
			t.Errorf("%q: %q, %v", input, rows, err)
		}
	}
}

var refused = map[string]string{
	"Parts\nMarch\n\na;b\n1;2\n":            "--header-line 4",
	"Parts,,\nAs of,March,\na,b,c\n1,2,3\n": "--header-line 3",
	"Parts, March\na;b;c\n1;2;3\n4;5;6\n":   "--header-line 2",
	"x,12.5\ny,13\n":                        "--columns",
	"a;b,c\n1;2,5\n":                        "--delimiter",
	"a\tb\n\"x\"\t1\n\"y\" z\t2\n":          "line 3: a quote",
	"a,b\n\"1\n\",2\n3\n":                   "line 4: the row has 1 value",
	"a,b\nDallas, TX,\n":                    "line 2: the row has 3 values",
	"a,,b\n1,2,\n":                          "column 2 has a value, but no name",
	"a,b\n1,\"2\n3,4\n":                     "line 2: a quote",
	"a,b\n1,\"" + strings.Repeat("\n", 200): "line 2: the row has more than 100 bytes",
	"a,b\n1,2\n\ufeffa,b\n":                 "line 3: the row repeats the header",
	"a,b\n1,\xfc\n":                         "line 2: not UTF-8",
	"a,b\r1,2\n":                            "(CR) only",
	`{"a":1,"b":2}`:                         "JSON",
}

func TestRefusalsNameTheCause(t *testing.T) {
	for input, want := range refused {
		if rows, err := readAll(input, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %q, %v; want %q", input, rows, err, want)
		}
	}
}

func TestDataIsNotSuggestedAsTheHeader(t *testing.T) {
	for _, input := range []string{",,a,b\n0,0,x,1\n", "a\tb\n1\tx\t2\n"} {
		if _, err := readAll(input, Options{}); err == nil || strings.Contains(err.Error(), "--header-line 2") {
			t.Errorf("%q: %v", input, err)
		}
	}
}

func TestValueMayEqualItsColumnName(t *testing.T) {
	rows, err := readAll("1,ERROR\n2,none\n", Options{Columns: []string{"id", "error"}})
	if err != nil || fmt.Sprint(rows) != "[[id error] [1 ERROR] [2 none]]" {
		t.Errorf("%q, %v", rows, err)
	}
}

func TestNullThatBecomesADefaultWarns(t *testing.T) {
	var warnings strings.Builder
	n := Notation{Warnings: &Warnings{To: &warnings}}
	value, err := n.Value("NA", false, Field{Name: "a", Shape: typed.Shape{Integer: true}})
	if value != nil || err != nil || !strings.Contains(warnings.String(), "default") {
		t.Errorf("%s, %v, %q", value, err, warnings.String())
	}
}

func TestCells(t *testing.T) {
	const invalid = "invalid"
	for shape, cells := range map[typed.Shape]map[string]string{
		Untyped: {"007": `"007"`, "": `""`, " true": `" true"`},
		{Integer: true}: {"007": "7", " +5 ": "5", "3.0": "3", "": "", "9007199254740993": "9007199254740993",
			"1.5e+07": "15000000", "1.23457e+06": invalid, "1.000": invalid, "1.2E+15": invalid, "-": invalid},
		{Number: true, Null: true}: {"-.5": "-0.5", "1E-3": "1E-3", "0.125": "0.125", "": "null", "1.234": invalid,
			"1,5": invalid, "$5": invalid},
		{Integer: true, Text: true}:   {"7": "7", "007": `"007"`},
		{Bool: true}:                  {"FALSE": "false", "1": "true", "maybe": invalid},
		{Nested: true}:                {"[1,\n2]": "[1,2]", `[1],"x":2`: invalid},
		{Timestamp: true, Text: true}: {"1578182400000": "1578182400000", "20260131": `"20260131"`},
	} {
		for cell, want := range cells {
			got, err := Notation{Delimiter: ';'}.JSON(cell, shape)
			if err != nil {
				got = []byte(invalid)
			}
			if string(got) != want {
				t.Errorf("%q as %+v: %s, %v; want %s", cell, shape, got, err, want)
			}
		}
	}
}

// FuzzRows checks that accepted rows are as wide as their header, and that their cells become valid JSON.
func FuzzRows(f *testing.F) {
	quotings := []string{"", QuotingDouble, QuotingNone, QuotingBackslash}
	for input := range refused {
		for quoting := range byte(len(quotings)) {
			f.Add(input, quoting)
		}
	}
	f.Fuzz(func(t *testing.T, input string, quoting byte) {
		rows, _ := readAll(input, Options{Quoting: quotings[int(quoting)%len(quotings)]})
		for _, row := range rows {
			for _, cell := range row {
				value, err := Notation{}.JSON(cell, typed.Shape{Null: true, Bool: true, Number: true, Nested: true})
				if len(row) != len(rows[0]) || !utf8.ValidString(cell) || err == nil && !json.Valid(value) {
					t.Fatalf("%q in %q becomes %s", cell, rows, value)
				}
			}
		}
	})
}
