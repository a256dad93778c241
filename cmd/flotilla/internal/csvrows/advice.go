package csvrows

import (
	"encoding/csv"
	"fmt"
	"io"
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// Warnings prints each kind of warning once, with the line of the row that the Reader has read last.
type Warnings struct {
	To io.Writer

	line int
	seen map[string]bool // by format
}

// Printf does nothing if w is nil.
func (w *Warnings) Printf(format string, args ...any) {
	if w == nil || w.seen[format] {
		return
	}
	if w.seen == nil {
		w.seen = map[string]bool{}
	}
	w.seen[format] = true
	cli.Printf(w.To, "warning: line %d: %s\n", w.line, fmt.Sprintf(format, args...))
}

// columnf is Printf for a warning that each column gets once.
func (w *Warnings) columnf(column, format string, args ...any) {
	w.Printf(strings.ReplaceAll(fmt.Sprintf("column %.60q: ", column), "%", "%%")+format, args...)
}

// CheckText is textfile.CheckLine for input to which --encoding applies.
func CheckText(line []byte) error {
	if err := textfile.CheckLine(line); err != nil {
		return fmt.Errorf("%w, or name its encoding, such as --encoding windows-1252 or --encoding macintosh", err)
	}
	return nil
}

// flagText returns a flag as it is typed in a shell.
func flagText(flag, value string) string {
	return flag + " '" + strings.ReplaceAll(value, "'", `'\''`) + "'"
}

// columnsFlags returns the flags that give the columns these names. headerLine is 0 for a file without a header.
func columnsFlags(headerLine int, names []string) string {
	const listBytesMax = 2000
	var list strings.Builder
	_ = csv.NewWriter(&list).WriteAll([][]string{names}) // a builder cannot fail
	flags := flagText("--columns", strings.TrimSuffix(list.String(), "\n"))
	if list.Len() > listBytesMax || strings.Contains(flags, "\n") {
		flags = "--columns with " + cli.Count(len(names), "name")
	}
	if headerLine == 0 {
		return flags
	}
	return fmt.Sprintf("--header-line %d %s", headerLine, flags)
}

// RenameFlags returns the flags that give columns new names. An empty one omits its column.
func (r *Reader) RenameFlags(newNames map[string]string) string {
	names := make([]string, len(r.header))
	for i, name := range r.header {
		if to, ok := newNames[name]; ok {
			name = to
		}
		names[i] = name
	}
	return columnsFlags(r.headerLine, names)
}
