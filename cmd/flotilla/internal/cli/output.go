package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/proto/replay"
)

// The output formats. Raw is for consume alone.
const (
	OutputText = "text"
	OutputJSON = "json"
	OutputRaw  = "raw"
)

// AnnotationFormats on a command lists further output formats, separated by commas.
const AnnotationFormats = "flotilla_formats"

func outputFormats(cmd *cobra.Command) []string {
	formats := []string{OutputText, OutputJSON}
	if more := cmd.Annotations[AnnotationFormats]; more != "" {
		formats = append(formats, strings.Split(more, ",")...)
	}
	return formats
}

func Contains(list []string, s string) bool { return slices.Contains(list, s) }

func orList(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
}

// WriteJSON writes one value on one line. Angle brackets and ampersands stay as they are: this is not HTML.
func WriteJSON(w io.Writer, v any) error {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return err
	}
	_, err := w.Write(buf.Bytes())
	return err
}

// Emit writes v as JSON, or lets text write it for people.
func (a *App) Emit(v any, text func(w io.Writer)) error {
	if a.Output == OutputJSON {
		return WriteJSON(a.Stdout, v)
	}
	var buf bytes.Buffer
	text(&buf)
	_, err := io.WriteString(a.Stdout, PrintableLines(buf.String()))
	return err
}

// table is text in columns. Cells are escaped, so each row is one line.
type table struct {
	Rows [][]string
}

func NewTable(header ...string) *table { return &table{Rows: [][]string{header}} }

func (t *table) Row(cells ...any) {
	row := make([]string, len(cells))
	for i, c := range cells {
		row[i] = Printable(fmt.Sprint(c))
	}
	t.Rows = append(t.Rows, row)
}

func (t *table) Write(w io.Writer) {
	var buf bytes.Buffer
	tw := tabwriter.NewWriter(&buf, 0, 0, 2, ' ', 0)
	for _, row := range t.Rows {
		fmt.Fprintln(tw, strings.Join(row, "\t"))
	}
	_ = tw.Flush()
	for line := range strings.Lines(buf.String()) {
		fmt.Fprintln(w, strings.TrimRight(line, " \n"))
	}
}

// Dash stands where a cell would be empty.
func Dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// Known shows an int64 that is -1 where it could not be learnt.
func Known(n int64) string {
	if n < 0 {
		return "-"
	}
	return fmt.Sprint(n)
}

func KnownBytes(n int64) string {
	if n < 0 {
		return "-"
	}
	return humanize.IBytes(uint64(n))
}

func BrokerName(id int32) string {
	if id < 0 {
		return "none"
	}
	return fmt.Sprint(id)
}

func JoinInts(ids []int32) string {
	parts := make([]string, len(ids))
	for i, id := range ids {
		parts[i] = fmt.Sprint(id)
	}
	return Dash(strings.Join(parts, ","))
}

// FormatMillis shows Unix milliseconds as a UTC time.
func FormatMillis(ms int64) string { return replay.FormatTime(ms) }

func PerSecond(n float64, d time.Duration) float64 {
	if d <= 0 {
		return 0
	}
	return n / d.Seconds()
}

// OrEmpty makes a nil list an empty one, which JSON shows as [] and not as null.
func OrEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// MillisOf is -1 for the zero time.
func MillisOf(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return t.UnixMilli()
}

// LagTime shows how long records have been waiting: in whole seconds, as nobody acts on less.
func LagTime(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return (time.Duration(ms) * time.Millisecond).Truncate(time.Second).String()
}

func Count(n int, noun string) string { return Count64(int64(n), noun) }

// Count64 says "1 segment", "2 segments", "3 entries", "4 keys", "5 batches".
func Count64(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	if stem, ok := strings.CutSuffix(noun, "y"); ok && strings.TrimRight(stem, "aeou") == stem {
		return fmt.Sprintf("%d %sies", n, stem)
	}
	if strings.HasSuffix(noun, "ch") || strings.HasSuffix(noun, "s") {
		return fmt.Sprintf("%d %ses", n, noun)
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Since shows when something happened, in UTC.
func Since(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339)
}
