package recordcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/csvrows"
)

// csvOptions are the flags that need --csv, except for --key-column.
type csvOptions struct {
	delimiter, decimalMark, timestampColumn string
	headerLine                              int
	columns, quoting, timeZone              string
	nulls, timeFormats                      []string
	padRows                                 bool
}

func (o *csvOptions) isSet() bool {
	text := cmp.Or(o.delimiter, o.decimalMark, o.timestampColumn, o.columns, o.quoting, o.timeZone)
	return text != "" || o.headerLine != 0 || o.padRows || len(o.nulls)+len(o.timeFormats) > 0
}

// layout parses the flags that say how the file is divided into cells.
func (o *csvOptions) layout() (l csvrows.Options, err error) {
	l.HeaderLine, l.Quoting, l.PadRows = o.headerLine, o.quoting, o.padRows
	if !slices.Contains([]string{"", csvrows.QuotingDouble, csvrows.QuotingNone, csvrows.QuotingBackslash}, o.quoting) {
		return l, cli.UsageErrorf("--quoting %q: use double, none or backslash", o.quoting)
	}
	if l.Columns, err = csvrows.ParseColumns(o.columns); err != nil {
		return l, cli.UsageErrorf("--columns: %w", err)
	}
	l.Delimiter, err = parseDelimiter(o.delimiter)
	if l.Delimiter == '\\' && o.quoting == csvrows.QuotingBackslash {
		return l, cli.UsageErrorf("--quoting backslash needs another --delimiter than the backslash")
	}
	return l, err
}

// notation parses the flags that say what a cell means.
func (o *csvOptions) notation() (n csvrows.Notation, err error) {
	n.DecimalMark, n.Nulls, n.Escaped = o.decimalMark, o.nulls, o.quoting == csvrows.QuotingBackslash
	n.HasCounts = map[string]bool{}
	if n.Zone, err = csvrows.ParseZone(o.timeZone); err != nil {
		return n, cli.UsageErrorf("--time-zone %q: use UTC, a name such as Europe/Berlin, or +01:00", o.timeZone)
	}
	for _, text := range o.timeFormats {
		format, err := csvrows.ParseTimeFormat(text)
		if err != nil {
			return n, cli.UsageErrorf("--time-format %q: %w", text, err)
		}
		n.TimeFormats = append(n.TimeFormats, format)
	}
	return n, nil
}

// InputFlags returns the flags that produce and queue send share, and sets their defaults in o.
func (o *ProduceOptions) InputFlags() *pflag.FlagSet {
	fs := pflag.NewFlagSet("input", pflag.ContinueOnError)
	o.MaxLine = 1 << 20
	fs.StringVarP(&o.file, "file", "f", "", "read this file; empty or -: standard input")
	fs.StringVar(&o.inputFormat, "input-format", inputAuto,
		"lines, or json for a record per value or array element; auto: lines, unless all input is JSON")
	fs.Var(&o.MaxLine, "max-line-bytes", "reject longer lines and CSV rows")
	fs.IntVar(&o.FromLine, "from-line", 1, "line number to start at, to resume an earlier run")
	fs.StringVar(&o.OnError, "on-error", OnErrorStop, "action on a rejected line: stop or skip")
	fs.BoolVar(&o.isCSV, "csv", false, "read CSV or TSV with a header, and store each row as a JSON object")
	fs.StringVar(&o.key.column, "key-column", "", "with --csv: the column that has the key")
	fs.StringVar(&o.csv.timestampColumn, "timestamp-column", "", "with --csv: the column that has the timestamp")
	fs.StringVar(&o.csv.delimiter, "delimiter", "", "with --csv: the character between columns, or tab; empty: detect it")
	fs.IntVar(&o.csv.headerLine, "header-line", 0,
		"with --csv: the line of the header, if a title is above it; 0: the first that is not empty")
	fs.StringVar(&o.csv.decimalMark, "decimal-mark", "", "with --csv and a subject: the decimal mark, '.' or ','")
	fs.StringVar(&o.encoding, "encoding", "", "convert the input from this encoding, such as windows-1252")
	fs.StringVar(&o.csv.columns, "columns", "", "with --csv: names, as a,b, if there is no header, or for --header-line")
	fs.StringVar(&o.csv.quoting, "quoting", "", "with --csv: double, none or backslash; empty: detect it")
	fs.BoolVar(&o.csv.padRows, "pad-rows", false, "with --csv: fill short rows with empty cells")
	fs.StringArrayVar(&o.csv.nulls, "null", nil, "with --csv: a cell that means null; may be repeated")
	fs.StringArrayVar(&o.csv.timeFormats, "time-format", nil,
		"with --csv: [COLUMN=]FORMAT, such as %d/%m/%Y or unix-s; may be repeated")
	fs.StringVar(&o.csv.timeZone, "time-zone", "", "with --csv: the zone of times that name none")
	o.valueSchema.register(fs, "value")
	fs.BoolVar(&o.readable, "readable", false,
		"with a subject: Avro's decimals and durations in quotes are text, never bytes")
	return fs
}

// SetKey gives all records one key, unless it is empty.
func (o *ProduceOptions) SetKey(key string) { o.key.fixed = key }

func (o *ProduceOptions) validateInput() error {
	if _, err := parseEncoding(o.encoding); err != nil {
		return err
	}
	hasSubject := o.keySchema.subject != "" || o.valueSchema.subject != ""
	switch {
	case !slices.Contains([]string{inputAuto, inputLines, inputJSON}, o.inputFormat):
		return cli.UsageErrorf("--input-format %q: use auto, lines or json", o.inputFormat)
	case o.isCSV && o.inputFormat != inputAuto:
		return cli.UsageErrorf("--input-format cannot be combined with --csv")
	case !o.isCSV && (o.csv.isSet() || o.key.column != ""):
		return cli.UsageErrorf("--key-column, --timestamp-column, --delimiter, --header-line, --columns, --quoting, " +
			"--pad-rows, --null, --time-format, --time-zone and --decimal-mark need --csv")
	case !o.isCSV:
		return nil
	case o.key.jsonField != "" || o.key.separator != "" || o.key.regex != "":
		return cli.UsageErrorf("with --csv, choose the key with --key-column or --key")
	case o.emptyAsNull:
		return cli.UsageErrorf("--empty-as-null cannot be combined with --csv: the value of a row is never empty")
	case o.csv.headerLine < 0:
		return cli.UsageErrorf("--header-line is %d: the first line is 1", o.csv.headerLine)
	case o.csv.decimalMark != "" && o.csv.decimalMark != "." && o.csv.decimalMark != ",":
		return cli.UsageErrorf("--decimal-mark %q: use '.' or ','", o.csv.decimalMark)
	case o.csv.decimalMark != "" && !hasSubject:
		return cli.UsageErrorf("--decimal-mark needs --value-subject: without a schema, every cell stays text")
	}
	_, layoutErr := o.csv.layout()
	_, notationErr := o.csv.notation()
	return cmp.Or(layoutErr, notationErr)
}

// warnAboutUnused does not refuse these flags, because a configuration file may set them for all runs.
func (o *ProduceOptions) warnAboutUnused(w io.Writer) {
	if o.readable && o.keySchema.subject == "" && o.valueSchema.subject == "" {
		fmt.Fprintln(w, "warning: --readable has no effect without a subject")
	}
	batchingSet := o.Linger != client.DefaultLinger || o.Batch != defaultBatchBytes
	deliverySet := !o.Idempotence || o.DeliveryTimeout != defaultDeliveryTimeout
	if o.ifLast.text != "" && (batchingSet || deliverySet) {
		fmt.Fprintln(w, "warning: --if-last-offset sends one request within --timeout, so --linger, --batch-bytes, "+
			"--idempotence and --delivery-timeout have no effect")
	}
}

// parseDelimiter returns 0 for the empty string.
func parseDelimiter(flag string) (rune, error) {
	if flag == "" {
		return 0, nil
	}
	if strings.EqualFold(flag, "tab") {
		return '\t', nil
	}
	text, err := unescape(flag)
	c, size := utf8.DecodeRuneInString(text)
	if err != nil || size != len(text) || strings.ContainsRune("\x00\r\n\"\ufffd", c) {
		return 0, cli.UsageErrorf("--delimiter %q: use tab, or one character other than a quote or a line break", flag)
	}
	return c, nil
}
