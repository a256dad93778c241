package server

import (
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
)

func TestDivertHTTP(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, stuck := NewServer(Config{Name: "test"}), make(chan struct{})
	s.HandleHTTP(HTTP{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stuck" {
			close(stuck)
			<-r.Context().Done()
		}
	})})
	s.Go(func() { _ = s.Serve("TEST", l) })
	defer s.Stop(t.Context())
	post := func(c *http.Client, path string) (status int, closes bool) {
		resp, err := c.Post("http://"+l.Addr().String()+path, "", nil)
		if err != nil {
			return 0, true
		}
		defer func() { _ = resp.Body.Close() }()
		_, _ = io.Copy(io.Discard, resp.Body)
		return resp.StatusCode, resp.Close
	}
	expect := func(who string, c *http.Client, path string, want int) {
		t.Helper()
		if status, closes := post(c, path); status != want || closes != (want != http.StatusOK) {
			t.Errorf("%s: status %d, want %d; the connection closes: %v", who, status, want, closes)
		}
	}
	old, late := &http.Client{Transport: &http.Transport{MaxConnsPerHost: 1}}, &http.Client{Transport: &http.Transport{}}
	defer late.CloseIdleConnections()
	sick := errors.New("sick")
	expect("in service", old, "/", http.StatusOK)
	s.Divert(sick, false)
	expect("a connected client", old, "/", http.StatusOK)
	expect("a new client", late, "/", http.StatusServiceUnavailable)
	go func() {
		<-stuck
		s.Divert(sick, true)
	}()
	expect("a request that is stuck", old, "/stuck", 0)
	expect("its retry", old, "/", http.StatusServiceUnavailable)
	s.Divert(nil, false)
	expect("in service again", late, "/", http.StatusOK)
}
