package server

import (
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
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

func TestOnlyWaitingClientsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(Config{Name: "test"})
		connect := func(waiting func() bool) *Conn {
			socket, _ := net.Pipe()
			c := &Conn{Conn: socket, conns: s.Conns, remote: &net.TCPAddr{}}
			c.closed.Store(true) // it has no place to give back
			s.Conns.byAddr.Store(c.remote, c)
			Introduce(c, Introduction{Waiting: waiting})
			return c
		}
		var round int
		idle := connect(func() bool { return false })
		served := connect(func() bool { return round%2 == 0 })
		stuck := connect(func() bool { return true })
		var waits Waits
		for round = range 20 {
			waits = s.CloseWaiting(waits)
			<-time.After(waitMax / 2)
		}
		if !stuck.client.ended.Load() || served.client.ended.Load() {
			t.Error("want the stuck client closed, and the one that gets answers connected")
		}
		s.Divert(errors.New("sick"), true)
		if idle.client.ended.Load() || s.Diverted(idle) == nil {
			t.Error("want the idle client connected, and its next request refused")
		}
	})
}
