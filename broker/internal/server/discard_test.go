package server

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"testing"
	"time"
)

const closing, expecting = "Connection: close\r\n", "Expect: 100-continue\r\n"

// sized and chunked return the last header of a request, and its body.
func sized(size int) string {
	return fmt.Sprintf("Content-Length: %d\r\n\r\n%s", size, make([]byte, size))
}

func chunked(size int) string {
	return fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", size, make([]byte, size))
}

func TestRefusalReachesAClientThatWritesFirst(t *testing.T) {
	const size = 17 << 20
	for name, c := range map[string]struct {
		rest         string // of the request
		discardBytes int64  // 0: the client authenticates
		staysOpen    bool   // the whole body is known to be within the limit
	}{
		"authenticated":       {rest: closing + sized(size)},
		"unauthenticated":     {rest: closing + sized(size), discardBytes: size},
		"chunked":             {rest: closing + chunked(size)},
		"impatient":           {rest: closing + expecting + sized(size)},
		"waiting":             {rest: closing + expecting + fmt.Sprintf("Content-Length: %d\r\n\r\n", size)},
		"keep-alive":          {rest: sized(size), staysOpen: true},
		"keep-alive, chunked": {rest: chunked(size)},
		"impatient, chunked":  {rest: expecting + chunked(size)},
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
				if _, err := fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: broker\r\n", c.rest); err != nil {
					t.Fatal(err)
				}
				resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil || resp.StatusCode != http.StatusRequestEntityTooLarge {
					t.Fatalf("got %v, %v", resp, err)
				}
				if resp.Close == c.staysOpen {
					t.Errorf("the response ends the connection: %t", resp.Close)
				}
			})
		})
	}
}

// A connection that a response leaves open must serve the next request, whatever became of the body.
func TestNextRequestIsNotDiscarded(t *testing.T) {
	const size = 2 * discardBytesMin
	const post, oldPost = "POST %s HTTP/1.1\r\nHost: broker\r\n", "POST %s HTTP/1.0\r\nConnection: keep-alive\r\n"
	handler := func(w http.ResponseWriter, r *http.Request) {
		ConnOf(r).Known()
		if !r.URL.Query().Has("unread") {
			_, _ = io.Copy(io.Discard, r.Body)
		}
		if r.URL.Query().Has("closed") {
			_ = r.Body.Close()
		}
		answer := []byte("done")
		if r.URL.Query().Has("large") {
			answer = make([]byte, size)
		}
		w.Header().Set("Content-Length", strconv.Itoa(len(answer)))
		_, _ = w.Write(answer)
	}
	requests := map[string]string{
		"sized":                    fmt.Sprintf(post, "/") + sized(size),
		"chunked":                  fmt.Sprintf(post, "/") + chunked(size),
		"unread":                   fmt.Sprintf(post, "/?unread") + sized(size),
		"unread, chunked":          fmt.Sprintf(post, "/?unread") + chunked(size),
		"unread, a large response": fmt.Sprintf(post, "/?unread&large") + chunked(size),
		"Expect":                   fmt.Sprintf(post, "/") + expecting + sized(size),
		"Expect, chunked":          fmt.Sprintf(post, "/") + expecting + chunked(14),
		"Expect, closed":           fmt.Sprintf(post, "/?closed") + expecting + sized(size),
		"Expect, a large response": fmt.Sprintf(post, "/?large") + expecting + sized(size),
		"Expect, HTTP 1.0":         fmt.Sprintf(oldPost, "/?unread") + expecting + sized(size),
	}
	eachLayer(t, func(t *testing.T, s *Server, connect func() net.Conn) {
		s.HandleHTTP(HTTP{Handler: http.HandlerFunc(handler)})
		for name, request := range requests {
			conn := connect()
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
			responses := bufio.NewReader(conn)
			for i := range 3 {
				if _, err := io.WriteString(conn, request); err != nil {
					t.Fatalf("%s: request %d: %v", name, i, err)
				}
				resp, err := http.ReadResponse(responses, nil)
				if err == nil && resp.StatusCode == http.StatusContinue {
					resp, err = http.ReadResponse(responses, nil)
				}
				if err != nil || resp.StatusCode != http.StatusOK || resp.Close {
					t.Fatalf("%s: request %d: got %v, %v", name, i, resp, err)
				}
				_, _ = io.Copy(io.Discard, resp.Body)
			}
		}
	})
}
