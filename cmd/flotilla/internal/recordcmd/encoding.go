package recordcmd

import (
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// parseEncoding returns nil for input that needs no conversion. It knows the names that browsers do, for which latin1
// is Windows-1252, and IANA's names of the DOS code pages.
func parseEncoding(name string) (encoding.Encoding, error) {
	e, err := htmlindex.Get(name)
	if err != nil {
		e, err = ianaindex.IANA.Encoding(name)
	}
	switch {
	case name == "", e == unicode.UTF8:
		return nil, nil
	case err != nil, e == nil, e == encoding.Replacement:
		return nil, cli.UsageErrorf("--encoding %q: use a name such as windows-1252, iso-8859-2, macintosh, cp850, "+
			"shift_jis, gbk or utf-16le", name)
	}
	return e, nil
}
