package recordcmd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// Consumed is a record as consume prints it. A nil key or value is null.
type Consumed struct {
	Topic       string
	Partition   int32
	Offset      int64
	TimestampMs int64
	Key, Value  []byte
	Headers     []Header

	keyDecoded, valueDecoded *decodedPart
}

type Header = record.HeaderField

const formatHelp = `  %s  value            %S  length of the value (-1: null)   %R  that length, 4 bytes big-endian
  %k  key              %K  length of the key (-1: null)
  %t  topic            %p  partition        %o  offset
  %T  timestamp, Unix milliseconds          %h  headers as name=value,...
  %%  a percent sign   \n \r \t \\ \xHH     a newline, ..., the byte HH`

// recordFormat is a compiled format string: appenders called in order.
type recordFormat []func(dst []byte, r *Consumed) []byte

// compileFormatFor understands kcat's format strings. For a terminal, keys, values and headers are escaped.
func compileFormatFor(format string, terminal bool) (recordFormat, error) {
	var f recordFormat
	for format != "" {
		i := strings.IndexByte(format, '%')
		if i < 0 {
			i = len(format)
		}
		if i > 0 {
			text, err := unescape(format[:i])
			if err != nil {
				return nil, err
			}
			f = append(f, literal(text))
			format = format[i:]
			continue
		}
		if len(format) < 2 {
			return nil, errors.New(`a single % at the end (write %% for a percent sign)`)
		}
		verb, ok := formatVerbs[format[1]]
		if !ok {
			r, _ := utf8.DecodeRuneInString(format[1:])
			return nil, fmt.Errorf("unknown %%%c; known are:\n%s", r, formatHelp)
		}
		if terminal && strings.IndexByte("ksh", format[1]) >= 0 {
			verb = printableVerb(verb)
		}
		f = append(f, verb)
		format = format[2:]
	}
	return f, nil
}

// append formats one record.
func (f recordFormat) append(dst []byte, r *Consumed) []byte {
	for _, part := range f {
		dst = part(dst, r)
	}
	return dst
}

func literal(text string) func([]byte, *Consumed) []byte {
	return func(dst []byte, _ *Consumed) []byte { return append(dst, text...) }
}

var formatVerbs = map[byte]func(dst []byte, r *Consumed) []byte{
	'%': literal("%"),
	's': func(dst []byte, r *Consumed) []byte { return append(dst, r.Value...) },
	'S': func(dst []byte, r *Consumed) []byte { return strconv.AppendInt(dst, lengthOf(r.Value), 10) },
	'R': func(dst []byte, r *Consumed) []byte {
		return binary.BigEndian.AppendUint32(dst, uint32(int32(lengthOf(r.Value))))
	},
	'k': func(dst []byte, r *Consumed) []byte { return append(dst, r.Key...) },
	'K': func(dst []byte, r *Consumed) []byte { return strconv.AppendInt(dst, lengthOf(r.Key), 10) },
	't': func(dst []byte, r *Consumed) []byte { return append(dst, r.Topic...) },
	'p': func(dst []byte, r *Consumed) []byte { return strconv.AppendInt(dst, int64(r.Partition), 10) },
	'o': func(dst []byte, r *Consumed) []byte { return strconv.AppendInt(dst, r.Offset, 10) },
	'T': func(dst []byte, r *Consumed) []byte { return strconv.AppendInt(dst, r.TimestampMs, 10) },
	'h': appendHeaders,
}

// lengthOf is -1 for null, as in Kafka's encoding.
func lengthOf(b []byte) int64 {
	if b == nil {
		return -1
	}
	return int64(len(b))
}

func appendHeaders(dst []byte, r *Consumed) []byte {
	for i, h := range r.Headers {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(append(dst, h.Key...), '=')
		if h.Value == nil {
			dst = append(dst, "NULL"...)
		}
		dst = append(dst, h.Value...)
	}
	return dst
}

// unescape replaces backslash escapes.
func unescape(s string) (string, error) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' {
			b.WriteByte(s[i])
			continue
		}
		c, used, err := escape(s[i+1:])
		if err != nil {
			return "", err
		}
		b.WriteByte(c)
		i += used
	}
	return b.String(), nil
}

var simpleEscapes = map[byte]byte{'n': '\n', 'r': '\r', 't': '\t', '\\': '\\', '0': 0}

// escape decodes what follows a backslash and says how many bytes it used.
func escape(s string) (c byte, used int, err error) {
	if s == "" {
		return 0, 0, errors.New(`a single backslash at the end (write \\ for a backslash)`)
	}
	if c, ok := simpleEscapes[s[0]]; ok {
		return c, 1, nil
	}
	if s[0] != 'x' {
		r, _ := utf8.DecodeRuneInString(s)
		return 0, 0, fmt.Errorf(`unknown escape \%c: known are \n, \r, \t, \0, \\ and \xHH`, r)
	}
	if len(s) < 3 {
		return 0, 0, errors.New(`\x needs two hexadecimal digits`)
	}
	n, err := strconv.ParseUint(s[1:3], 16, 8)
	if err != nil {
		return 0, 0, fmt.Errorf(`\x%s: two hexadecimal digits are needed`, s[1:3])
	}
	return byte(n), 3, nil
}

// ConsumedJSON is a record in JSON.
type ConsumedJSON = replay.Line

func (r *Consumed) ToJSON() ConsumedJSON {
	j := replay.NewLine(r.Topic, r.Partition, record.Record{
		Offset: record.Offset(r.Offset), Timestamp: r.TimestampMs, Key: r.Key, Value: r.Value, Headers: r.Headers,
	})
	j.KeyDecoded, j.ValueDecoded = (*replay.Decoded)(r.keyDecoded), (*replay.Decoded)(r.valueDecoded)
	return j
}

// printableVerb escapes what a verb of a record format appends.
func printableVerb(verb func([]byte, *Consumed) []byte) func([]byte, *Consumed) []byte {
	return func(dst []byte, r *Consumed) []byte { return append(dst, cli.PrintableLines(string(verb(nil, r)))...) }
}
