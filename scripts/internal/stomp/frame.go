package stomp

import (
	"bufio"
	"io"
	"strconv"
	"strings"
)

// Frame is any frame of STOMP 1.1 or 1.2.
type Frame struct {
	Command string
	Headers [][2]string
	Body    string
}

var (
	escaper   = strings.NewReplacer(`\`, `\\`, ":", `\c`, "\n", `\n`)
	unescaper = strings.NewReplacer(`\\`, `\`, `\c`, ":", `\n`, "\n", `\r`, "\r")
)

// Header returns the first value of a header, or "".
func (f Frame) Header(name string) string {
	for _, h := range f.Headers {
		if h[0] == name {
			return h[1]
		}
	}
	return ""
}

// Bytes encodes the frame.
func (f Frame) Bytes() []byte {
	text := f.Command + "\n"
	for _, h := range f.Headers {
		text += escaper.Replace(h[0]) + ":" + escaper.Replace(h[1]) + "\n"
	}
	return []byte(text + "\n" + f.Body + "\x00")
}

// ReadFrame returns the next frame. It skips heartbeats.
func ReadFrame(in *bufio.Reader) (f Frame, _ error) {
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return f, err
		}
		line = strings.TrimSuffix(line, "\n")
		if f.Command == "" {
			f.Command = line
		} else if line == "" {
			break
		} else {
			name, value, _ := strings.Cut(line, ":")
			f.Headers = append(f.Headers, [2]string{unescaper.Replace(name), unescaper.Replace(value)})
		}
	}
	var body strings.Builder
	length, _ := strconv.ParseInt(f.Header("content-length"), 10, 64)
	if _, err := io.CopyN(&body, in, length); err != nil {
		return f, err
	}
	rest, err := in.ReadString(0)
	f.Body = body.String() + strings.TrimSuffix(rest, "\x00")
	return f, err
}
