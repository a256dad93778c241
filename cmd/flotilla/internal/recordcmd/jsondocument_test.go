package recordcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

// writePieces writes each piece after its line, and then any error. A plus marks a line that has further pieces.
func writePieces(out *strings.Builder, in io.Reader, file string) {
	o := ProduceOptions{file: file, MaxLine: 100, FromLine: 1}
	r, err := o.openPieces(in, io.Discard)
	for finalError(err) == nil {
		var p piece
		p, err = r.next()
		if err == nil {
			fmt.Fprintf(out, "%d%s%s ", p.line, map[bool]string{false: ":", true: "+"}[p.more], p.text)
		}
	}
	if err != io.EOF {
		out.WriteString(err.Error())
	}
}

var piecesByInput = map[string]string{
	"[\n {\n  \"a\": \"x y\"\n },\n {\"a\": 2}\n]\n": `2:{"a":"x y"} 5:{"a":2} `,
	"\ufeff\r\n{\r\n\"a\": [\r\n1]\r\n}\r\n\r\n\x1a": `2:{"a":[1]} `,
	"{\n}\n{}\n\n[\n1\n]{\n}\nINFO ready\n":          "1:{} 3:{} 6:1 7:{} 9:INFO ready ",
	"[{\n}, {\n}, [1], 2\n, 3]":                      "1:{} 2:{} 3+[1] 3:2 4:3 ",
	"[\n]\n":                                         "",

	"[INFO] a\n{\n}\n":       "1:[INFO] a 2:{ 3:} ",
	"[1] a\n\n[2] b":         "1:[1] a 2: 3:[2] b ",
	"[1, 2]\n[3]\n":          "1:[1, 2] 2:[3] ",
	"\n[\ntext\n]\n":         "1: 2:[ 3:text 4:] ",
	"{\"a\":1,\n{\"a\":2}\n": `1:{"a":1, 2:{"a":2} `,
	"{":                      "1:{ ",
}

func TestPieces(t *testing.T) {
	for input, want := range piecesByInput {
		var got strings.Builder
		writePieces(&got, strings.NewReader(input), "")
		if got.String() != want {
			t.Errorf("%q gives %q, want %q", input, &got, want)
		}
	}
	for input, want := range map[string]string{
		"[\n{},\n]\n": "invalid character ']'", "[\n{},\n{}\n": "unexpected EOF", "{\n},\n{\n}": "invalid character ','",
		"{\n" + strings.Repeat("\"a\":1,\n", 99): "--max-line-bytes", "// note\n{\n}\n": "invalid character '/'",
	} {
		var got strings.Builder
		writePieces(&got, strings.NewReader(input), "a.json")
		if !strings.HasPrefix(got.String(), "line ") || !strings.Contains(got.String(), want) {
			t.Errorf("%q gives %q, want only an error with %q", input, &got, want)
		}
	}
}

func TestPiecesOfAnOpenPipe(t *testing.T) {
	for input, want := range map[string]string{
		"\n": "1: ", "[INFO\n": "1:[INFO ", "{}\n": "1:{} ", "{\n}\n": "1:{} ", "[\n{},\n": "2:{} ", "[\nx\n": "1:[ 2:x ",
	} {
		synctest.Test(t, func(t *testing.T) {
			silent, w := io.Pipe()
			defer w.Close()
			var got strings.Builder
			go writePieces(&got, io.MultiReader(strings.NewReader(input), silent), "")
			synctest.Wait()
			if got.String() != want {
				t.Errorf("%q gives %q, want %q", input, &got, want)
			}
		})
	}
}

// FuzzPieces checks that text keeps its lines, and that a value in an array comes out whole.
func FuzzPieces(f *testing.F) {
	for input := range piecesByInput {
		f.Add(input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		var compact bytes.Buffer
		if len(input) < 90 && json.Compact(&compact, []byte(input)) == nil {
			var got strings.Builder
			writePieces(&got, strings.NewReader("[\n"+strings.TrimSpace(input)+"\n]"), "")
			if got.String() != "2:"+compact.String()+" " {
				t.Errorf("the element gives %q", &got)
			}
		}
		o := ProduceOptions{MaxLine: 100}
		r, err := o.openPieces(strings.NewReader(input), io.Discard)
		lines, _ := newLineReader(strings.NewReader(input), 100, "")
		for finalError(err) == nil {
			var p piece
			p, err = r.next()
			line, lineErr := lines.next()
			same := bytes.Equal(p.text, line) && p.line == lines.number && (err == nil) == (lineErr == nil)
			if !r.hadDocument && !same {
				t.Fatalf("line %d is %q, %v, and gives %+v, %v", lines.number, line, lineErr, p, err)
			}
		}
	})
}
