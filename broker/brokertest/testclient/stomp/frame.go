package stomp

import (
	"bufio"
	"io"
	"strconv"
	"strings"
)

// Frame is a frame from the broker. Its headers keep their escapes, so a value can be copied into another frame.
type Frame struct {
	Command string
	Headers [][2]string
	Body    string
}

// Header returns the first value of a header, or "".
func (f Frame) Header(name string) string {
	for _, h := range f.Headers {
		if h[0] == name {
			return h[1]
		}
	}
	return ""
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
			f.Headers = append(f.Headers, [2]string{name, value})
		}
	}
	length, _ := strconv.Atoi(f.Header("content-length"))
	body := make([]byte, max(length, 0))
	if _, err := io.ReadFull(in, body); err != nil {
		return f, err
	}
	rest, err := in.ReadString(0)
	f.Body = string(body) + strings.TrimSuffix(rest, "\x00")
	return f, err
}
