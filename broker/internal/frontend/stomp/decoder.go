package stomp

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// headBytesMax limits the command and the headers of a frame, and headersMax their number.
	headBytesMax = 64 << 10
	headersMax   = 1000
	// headBytesFree is the part of a head that needs no reservation.
	headBytesFree = 8 << 10
	// longBody is the size from which a body without content-length reserves the memory of a large message.
	longBody = 24 << 10
)

// decoder reads frames.
type decoder struct {
	in      *bufio.Reader
	version version
	maxBody int
	// hold reserves memory for a part of a frame. held is the sum for the last frame.
	hold func(n int) error
	held int
	// expect precedes the parts of a long body without content-length. It may be nil.
	expect func() error

	room int // for the rest of the head
}

// next skips heartbeats. After an error, the frame has the headers that were read.
func (d *decoder) next() (f *frame, err error) {
	f, d.held = &frame{headers: map[string]string{}}, 0
	for f.command == "" {
		d.room = headBytesMax
		if f.command, err = d.line(); err != nil {
			return f, err
		}
		f.command = strings.TrimSpace(f.command)
	}
	if err := d.readHeaders(f); err != nil {
		return f, err
	}
	size := -1
	if err := number(f, &size, 0, d.maxBody, "content-length"); err != nil {
		return f, err
	}
	if size < 0 {
		f.body, err = d.delimitedBody()
	} else {
		f.body, err = d.sizedBody(size)
	}
	return f, err
}

func (d *decoder) line() (string, error) {
	var line strings.Builder
	for {
		part, err := d.in.ReadSlice('\n')
		if d.room -= len(part); d.room < 0 {
			return "", fmt.Errorf("the headers of a frame exceed %d bytes", headBytesMax)
		}
		if headBytesMax-d.room > headBytesFree {
			if err := d.reserve(len(part)); err != nil {
				return "", err
			}
		}
		if line.Write(part); errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		s := strings.TrimSuffix(line.String(), "\n")
		if d.version != v11 || s == "\r" {
			s = strings.TrimSuffix(s, "\r")
		}
		if err == nil && (!utf8.ValidString(s) || strings.Contains(s, "\x00")) {
			err = errors.New("commands and headers must be UTF-8 text without NUL")
		}
		return s, err
	}
}

func (d *decoder) readHeaders(f *frame) error {
	for range headersMax + 1 {
		line, err := d.line()
		if err != nil || line == "" {
			return err
		}
		name, value, ok := strings.Cut(line, ":")
		if !ok || name == "" {
			return fmt.Errorf("the line %.60q is not a header", line)
		}
		if d.version != v10 {
			err = cmp.Or(unescape(&name), unescape(&value))
		} else if name != "passcode" { // clients of version 1.0 put spaces around values
			value = strings.Trim(value, " \r")
		}
		if err != nil {
			return err
		}
		if _, repeated := f.headers[name]; !repeated {
			f.headers[name] = value
		}
	}
	return fmt.Errorf("a frame may have %d headers", headersMax)
}

func unescape(s *string) error {
	if !strings.Contains(*s, `\`) {
		return nil
	}
	var out []byte
	for rest := *s; ; {
		plain, after, found := strings.Cut(rest, `\`)
		if out = append(out, plain...); !found {
			*s = string(out)
			return nil
		}
		i := strings.IndexAny(`nrc\`, after[:min(len(after), 1)])
		if i < 0 {
			return fmt.Errorf("invalid escape sequence in the header %.60q", *s)
		}
		out, rest = append(out, "\n\r:\\"[i]), after[1:]
	}
}

func (d *decoder) reserve(n int) error {
	err := d.hold(n)
	if err == nil {
		d.held += n
	}
	return err
}

func (d *decoder) delimitedBody() ([]byte, error) {
	for body := []byte{}; ; {
		part, err := d.in.ReadSlice(0)
		if err == nil {
			part = part[:len(part)-1]
		}
		if len(body)+len(part) > d.maxBody {
			return nil, fmt.Errorf("the body exceeds %d bytes", d.maxBody)
		}
		if len(body) >= longBody && d.expect != nil {
			if err := d.expect(); err != nil {
				return nil, err
			}
		}
		if err := d.reserve(len(part)); err != nil {
			return nil, err
		}
		if len(body)+len(part) > cap(body) { // append would copy a large body five times
			body = slices.Grow(body, max(len(body), len(part)))
		}
		body = append(body, part...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return body, err
		}
	}
}

func (d *decoder) sizedBody(size int) ([]byte, error) {
	if err := d.reserve(size); err != nil {
		return nil, err
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(d.in, body); err != nil {
		return nil, err
	}
	end, err := d.in.ReadByte()
	if err == nil && end != 0 {
		err = fmt.Errorf("the body is longer than its content-length of %d", size)
	}
	return body, err
}
