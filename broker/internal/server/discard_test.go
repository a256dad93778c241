package server

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"testing"
)

func TestRefusalReachesAClientThatWritesFirst(t *testing.T) {
	eachLayer(t, func(t *testing.T, s *Server, connect func() net.Conn) {
		s.HandleHTTP(HTTP{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ConnOf(r).Known()
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		})})
		conn, body := connect(), make([]byte, 17<<20)
		defer conn.Close()
		const request = "POST / HTTP/1.1\r\nHost: broker\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s"
		if _, err := fmt.Fprintf(conn, request, len(body), body); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil || resp.StatusCode != http.StatusRequestEntityTooLarge {
			t.Fatalf("got %v, %v", resp, err)
		}
	})
}
