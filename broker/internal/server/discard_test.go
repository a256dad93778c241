package server

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"testing"
)

func TestRefusalReachesAClientThatWritesFirst(t *testing.T) {
	const size = 17 << 20
	body := string(make([]byte, size))
	sized := fmt.Sprintf("Content-Length: %d\r\n", size)
	for name, c := range map[string]struct {
		rest         string // of the request
		discardBytes int64  // 0: the client authenticates
	}{
		"authenticated":   {rest: sized + "\r\n" + body},
		"unauthenticated": {rest: sized + "\r\n" + body, discardBytes: size},
		"chunked":         {rest: fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", size, body)},
		"impatient":       {rest: sized + "Expect: 100-continue\r\n\r\n" + body},
		"waiting":         {rest: sized + "Expect: 100-continue\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			refuse := func(w http.ResponseWriter, r *http.Request) {
				if c.discardBytes == 0 {
					ConnOf(r).Known()
				}
				w.Header().Set("Content-Length", "0")
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			}
			eachLayer(t, func(t *testing.T, s *Server, connect func() net.Conn) {
				s.HandleHTTP(HTTP{Handler: http.HandlerFunc(refuse), DiscardBytes: c.discardBytes})
				conn := connect()
				defer conn.Close()
				if _, err := fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: broker\r\nConnection: close\r\n", c.rest); err != nil {
					t.Fatal(err)
				}
				resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil || resp.StatusCode != http.StatusRequestEntityTooLarge {
					t.Fatalf("got %v, %v", resp, err)
				}
			})
		})
	}
}
