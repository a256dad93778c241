package cli

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// Clients choose group, client and transactional IDs, tags and more. Printed as they are, these could move the cursor,
// reorder a line or forge a row. Text output therefore goes through table or printf, which escape every value.

// Printable replaces control characters, line separators, bidirectional controls and invalid UTF-8 with Go escapes such
// as \n and \x1b. Backslashes stay, so escaping twice changes nothing. JSON output has the exact value.
func Printable(s string) string { return printableExcept(s, "") }

// PrintableLines is printable for text that has a layout: newlines and tabs stay.
func PrintableLines(s string) string { return printableExcept(s, "\n\t") }

func printableExcept(s, keep string) string {
	var out strings.Builder
	out.Grow(len(s))
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		char := s[:size]
		control := unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control)
		if control && !strings.ContainsRune(keep, r) || r == utf8.RuneError && size == 1 {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		out.WriteString(char)
		s = s[size:]
	}
	return out.String()
}

// Printf is fmt.Fprintf with printable applied to each formatted argument.
func Printf(w io.Writer, format string, args ...any) {
	escaped := make([]any, len(args))
	for i, arg := range args {
		escaped[i] = printableArg{arg}
	}
	fmt.Fprintf(w, format, escaped...)
}

type printableArg struct{ value any }

// Format implements fmt.Formatter.
func (a printableArg) Format(f fmt.State, verb rune) {
	fmt.Fprint(f, Printable(fmt.Sprintf(fmt.FormatString(f, verb), a.value)))
}

func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
