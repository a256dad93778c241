package recordcmd

import (
	"bufio"
	"io"
)

// acceptCR makes a carriage return end a line if the first line ends in one, as in Excel's "CSV (Macintosh)". In any
// other file, a carriage return stays part of its cell. An error of the input comes again with the next read.
func (l *lineReader) acceptCR() {
	for n := 1; n <= l.max+len("\r\n"); n++ {
		head, err := l.r.Peek(n)
		if err != nil || head[n-1] == '\n' || head[n-1] == 0 { // 0: UTF-16, which next reports
			return
		}
		if n > 1 && head[n-2] == '\r' && head[n-1] != '\r' {
			l.r = bufio.NewReaderSize(&crReader{r: l.r}, l.r.Size())
			return
		}
	}
}

// crReader converts CR and CRLF to LF, without waiting for the byte after a CR.
type crReader struct {
	r       io.Reader
	afterCR bool
}

func (c *crReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	converted := p[:0]
	for _, b := range p[:n] {
		switch {
		case b == '\r':
			converted = append(converted, '\n')
		case b != '\n' || !c.afterCR:
			converted = append(converted, b)
		}
		c.afterCR = b == '\r'
	}
	return len(converted), err
}
