package recordcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func autoOptions() ProduceOptions {
	return ProduceOptions{inputFormat: inputAuto, MaxLine: 100, FromLine: 1}
}

// fileOptions are those for a regular file.
func fileOptions(name, content string) ProduceOptions {
	o := autoOptions()
	o.file, o.regular = name, io.NewSectionReader(strings.NewReader(content), 0, int64(len(content)))
	return o
}

// writePieces writes each piece after its line, and then any error. A plus marks a line that has further pieces, and
// an exclamation mark a warning.
func writePieces(out io.Writer, in io.Reader, o ProduceOptions) {
	var warnings strings.Builder
	r, err := o.openPieces(in, &warnings)
	for finalError(err) == nil {
		var p piece
		p, err = r.next()
		fmt.Fprint(out, strings.Repeat("! ", strings.Count(warnings.String(), "\n")))
		warnings.Reset()
		if err == nil {
			fmt.Fprintf(out, "%d%s%s ", p.line, map[bool]string{false: ":", true: "+"}[p.more], p.text)
		}
	}
	if err != io.EOF {
		fmt.Fprint(out, err)
	}
}

func piecesOf(input string, o ProduceOptions) string {
	var got strings.Builder
	writePieces(&got, strings.NewReader(input), o)
	return got.String()
}

var piecesByInput = map[string]string{
	"[\n {\n  \"a\": \"x y\"\n },\n {\"a\": 2}\n]\n": `2:{"a":"x y"} 5:{"a":2} `,
	"\ufeff\r\n{\r\n\"a\": [\r\n1]\r\n}\r\n\r\n\x1a": `2:{"a":[1]} `,
	"{\n}\n{ }\n\n[\n1\n]{\n}\n":                     "1:{} 3:{ } 6:1 7:{} ",
	"[{\n}, {\n}, [1], 2\n, 3]":                      "1:{} 2:{} 3+[1] 3:2 4:3 ",
	"[\n]\n":                                         "",
	"{}\n{\n\"a\": 1\n}\n":                           `1:{} 2:{"a":1} `,
	"null\n\n{}{\n}\n":                               "1:null 3+{} 3:{} ",
	"{\n}\n" + strings.Repeat("x", 101) + "\n{\n}":   "1:{} 4:{} ",

	"[INFO] a\n{\n}\n":       "1:[INFO] a 2:{ 3:} ",
	"[1] a\n\n[2] b":         "1:[1] a 2: 3:[2] b ",
	"[1, 2]\n\n{ }\n":        "1:[1, 2] 2: 3:{ } ",
	"{\n}\n\nready\n":        "! 1:{ 2:} 3: 4:ready ",
	"{}\n{\n}\n[1] a\n":      "1:{} ! 2:{ 3:} 4:[1] a ",
	"\n[\ntext\n]\n":         "! 1: 2:[ 3:text 4:] ",
	"{\"a\":1,\n{\"a\":2}\n": `! 1:{"a":1, 2:{"a":2} `,
	"{":                      "! 1:{ ",

	"[\n1,\n\"a": "2:1 line 3: invalid JSON: the input ends inside a value",
	"{\n}\n{\n":  "1:{} line 3: invalid JSON: the input ends inside a value",
	"[0]\n{\n" + strings.Repeat(" ", 99) + "\n\n\n\n": "1:[0] 2:{ 3:" + strings.Repeat(" ", 99) + " 4: 5: 6: ",
}

func TestPieces(t *testing.T) {
	for input, want := range piecesByInput {
		if got := piecesOf(input, fileOptions("", input)); got != want {
			t.Errorf("the file %q gives %q, want %q", input, got, want)
		}
		synctest.Test(t, func(t *testing.T) {
			if got := piecesOf(input, autoOptions()); got != want {
				t.Errorf("the stream %q gives %q, want %q", input, got, want)
			}
		})
	}
	for input, want := range map[string]string{
		"[\n{},\n]\n": "invalid character ']'", "[\n{},\n{}\n": "ends inside", "{\n},\n{\n}": "invalid character ','",
		"[\n{},\n}\n": "line 3: invalid JSON: invalid character '}'",
		"[\n\"x\\u00": "ends inside", "[\n\"x\\": "ends inside",
		"{\n" + strings.Repeat("\"a\":1,\n", 99): "--max-line-bytes", "// note\n{\n}\n": "--input-format lines",
	} {
		if got := piecesOf(input, fileOptions("a.json", input)); !strings.HasPrefix(got, "line ") ||
			!strings.Contains(got, want) {
			t.Errorf("%q gives %q, want only an error with %q", input, got, want)
		}
	}
}

func TestPiecesOfAChosenFormat(t *testing.T) {
	for _, c := range []struct{ format, input, want string }{
		{inputLines, "[\n1\n]\n", "1:[ 2:1 3:] "},
		{inputLines, "[\n1,\n", "1:[ 2:1, "},
		{inputJSON, "[1, { }]\n\n\"a\"\n{\n}", `1+1 1:{} 3:"a" 4:{} `},
		{inputJSON, "{}\nx\n", "line 2: invalid JSON: invalid character 'x' looking for beginning of value"},
	} {
		o := fileOptions("a.json", c.input)
		o.inputFormat = c.format
		if got := piecesOf(c.input, o); got != c.want {
			t.Errorf("%q as %s gives %q, want %q", c.input, c.format, got, c.want)
		}
	}
}

func TestPiecesKeepValuesBesideTextThatWillBeRejected(t *testing.T) {
	const input, want = "{\n\"a\": 1\n}\nretrying\n{\n\"a\": 2\n}\n", `1:{"a":1} 4:retrying 5:{"a":2} `
	for name, choose := range map[string]func(*ProduceOptions){
		"--key-json":      func(o *ProduceOptions) { o.key.jsonField = "a" },
		"--json":          func(o *ProduceOptions) { o.imports.enabled = true },
		"--value-subject": func(o *ProduceOptions) { o.valueSchema.subject = "a" },
	} {
		for _, o := range []ProduceOptions{autoOptions(), fileOptions("a.json", input)} {
			choose(&o)
			if got := piecesOf(input, o); got != want {
				t.Errorf("with %s, %q gives %q, want %q", name, o.file, got, want)
			}
		}
	}
}

func TestPiecesKeepValuesBeforeOneThatTextInterrupts(t *testing.T) {
	const input, want = "{\n\"a\": 1\n}\n{\nretrying\n}\n", `1:{"a":1} ! 4:{ 5:retrying 6:} `
	for _, o := range []ProduceOptions{autoOptions(), fileOptions("", input)} {
		o.key.jsonField = "a"
		if got := piecesOf(input, o); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPiecesBeyondTheLookahead(t *testing.T) {
	const elements = lookaheadBytesMax/1000 + 10
	array := "[\n" + strings.Repeat(`"`+strings.Repeat("x", 1000)+"\",\n", elements) + "{\n}\n]\n"
	for _, c := range []struct {
		isFile       bool
		rest, ending string
	}{
		{true, "", fmt.Sprintf("%d:{} ", elements+2)},
		{true, "end", fmt.Sprintf("%d:{} ! %d:end ", elements+2, elements+5)},
		{false, "", fmt.Sprintf("%d:{} ", elements+2)},
		{false, "end", fmt.Sprintf("%d:{} ! %d:end ", elements+2, elements+5)},
	} {
		o := autoOptions()
		if c.isFile {
			o = fileOptions("", array+c.rest)
		}
		o.MaxLine = 2000
		if got := piecesOf(array+c.rest, o); !strings.HasSuffix(got, c.ending) {
			t.Errorf("%+v ends with %q", c, got[max(0, len(got)-60):])
		}
	}
}

func TestMistakeFarIntoAnArrayEndsTheInput(t *testing.T) {
	for _, elements := range []int{exportBytesMin/1000 + 10, lookaheadBytesMax/1000 + 10} {
		array := "[\n" + strings.Repeat(`"`+strings.Repeat("x", 1000)+"\",\n", elements) + "NaN,\n{\n}\n]\n"
		for _, o := range []ProduceOptions{autoOptions(), fileOptions("", array)} {
			o.MaxLine = 2000
			got := piecesOf(array, o)
			want := fmt.Sprintf(`x" line %d: invalid JSON`, elements+2)
			if !strings.Contains(got, want) || strings.Contains(got, "! ") {
				t.Errorf("the input ends with %q", got[len(got)-120:])
			}
		}
	}
}

// Each part of the input is followed by silence, in which the wanted pieces must come.
func TestPiecesOfAnOpenPipe(t *testing.T) {
	for _, steps := range [][]string{
		{"\n", "1: ", "{\n", "2:{ "},
		{"{}\n", "1:{} ", "{\n", "", "}\n", "2:{} ", "{\n}\n", "4:{} "},
		{"[0]\n", "1:[0] ", "[\n1\n]\n", "2:[ 3:1 4:] "},
		{"[\n{},\n", "2:{} ", "{}]\n", "3:{} "},
		{"[\nx\n", "! 1:[ 2:x "},
		{"{\n}\n", "1:{} ", "\n[2026-01-31] up\n[\n]\n", "! 3: 4:[2026-01-31] up 5:[ 6:] "},
		{"[\n1,\n", "2:1 ", "... 98 more\n]\n", "! 3:... 98 more 4:] "},
		{"[\n1\n]\n", "2:1 ", "{\nx\n", "! 4:{ 5:x "},
		{"[{\n}, {\n", "1:{} ", "x\n", "! 2:}, { 3:x "},
	} {
		synctest.Test(t, func(t *testing.T) {
			in, w := io.Pipe()
			defer w.Close()
			var got strings.Builder
			go writePieces(&got, in, autoOptions())
			for step := range slices.Chunk(steps, 2) {
				fmt.Fprint(w, step[0])
				time.Sleep(lookaheadTimeMax)
				synctest.Wait()
				if got.String() != step[1] {
					t.Errorf("in %q, %q gives %q", steps, step[0], &got)
				}
				got.Reset()
			}
		})
	}
}

func TestPiecesOfASlowStreamThatIsCutOff(t *testing.T) {
	for input, want := range map[string]string{
		"[\n1,\n": "2:1 line 2: invalid JSON: the input ends inside a value", "{\n": "! 1:{ ",
	} {
		synctest.Test(t, func(t *testing.T) {
			silent, w := io.Pipe()
			time.AfterFunc(2*lookaheadTimeMax, func() { _ = w.Close() })
			var got strings.Builder
			writePieces(&got, io.MultiReader(strings.NewReader(input), silent), autoOptions())
			if got.String() != want {
				t.Errorf("%q gives %q, want %q", input, &got, want)
			}
		})
	}
}

func isJSONSequence(text string) bool {
	for d := json.NewDecoder(strings.NewReader(text)); ; {
		if err := d.Decode(new(json.RawMessage)); err != nil {
			return err == io.EOF
		}
	}
}

// FuzzPieces checks that a file keeps its lines unless all of it is JSON, whole or cut off, that a value in an
// array comes out whole, and that a stream which was taken for JSON keeps the lines from its first text on.
func FuzzPieces(f *testing.F) {
	for input := range piecesByInput {
		f.Add(input)
	}
	f.Fuzz(checkPieces)
}

func checkPieces(t *testing.T, input string) {
	var compact bytes.Buffer
	if len(input) < 90 && json.Compact(&compact, []byte(input)) == nil {
		array := "[\n" + strings.TrimSpace(input) + "\n]"
		if got := piecesOf(array, fileOptions("", array)); got != "2:"+compact.String()+" " {
			t.Errorf("the element gives %q", got)
		}
	}
	o := autoOptions()
	o.inputFormat = inputLines
	lines := piecesOf(input, o)
	isPlain := len(input) < 90 && !strings.ContainsFunc(input, func(r rune) bool { return r < '\t' || r > '~' })
	if !isPlain || strings.Contains(input, ctrlZ) || strings.Contains(input, "!") {
		piecesOf(input, fileOptions("", input))
		return
	}
	got := strings.Replace(piecesOf(input, fileOptions("", input)), "! ", "", 1)
	if got != lines && !isJSONSequence(input) && !strings.HasSuffix(got, errCutOff.Error()) {
		t.Errorf("the file gives %q, want %q", got, lines)
	}
	stream := input + "\ntext\n" + input + "\n"
	r, err := o.openPieces(strings.NewReader(stream), io.Discard)
	r.json = &jsonReader{lines: &r.lines}
	var all []byte
	for err == nil {
		var p piece
		p, err = r.next()
		all = append(append(all, p.text...), '\n')
	}
	if want := strings.ReplaceAll("text\n"+input+"\n", "\r\n", "\n"); !strings.HasSuffix(string(all), want+"\n") {
		t.Errorf("the stream gives %q, %v", all, err)
	}
}
