package server

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
)

func TestOnlyTheSizeOfHeadersIsLimited(t *testing.T) {
	for count, want := range map[int]int{1000: http.StatusNotFound, 10_000: http.StatusRequestHeaderFieldsTooLarge} {
		eachLayer(t, func(t *testing.T, s *Server, connect func() net.Conn) {
			s.HandleHTTP(HTTP{Handler: http.NotFoundHandler()})
			conn := connect()
			defer conn.Close()
			_, err := fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: broker\r\n", strings.Repeat("Tag: a\r\n", count), "\r\n")
			if err != nil {
				t.Fatal(err)
			}
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || resp.StatusCode != want {
				t.Errorf("%d headers: got %v, %v, want status %d", count, resp, err, want)
			}
		})
	}
}
