package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

func init() { register("http", httpAPI) }

// httpAPI produces through a load balancer, and follows the topic with server-sent events. The sender never repeats a
// request, so a duplicate can only come from a broker's own retries.
func httpAPI(ctx context.Context, w *workload) error {
	if err := w.createTopic(ctx, "web", 3, nil); err != nil {
		return err
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: w.serverTLS.Clone()}}
	w.cleanup(web.CloseIdleConnections)
	call := func(ctx context.Context, method, path, body, lastID string) (*http.Response, error) {
		req, err := http.NewRequestWithContext(ctx, method, "https://"+w.web.Addr()+"/v1/topics/web/"+path,
			strings.NewReader(body))
		if err != nil {
			return nil, err
		}
		req.SetBasicAuth(appUser, w.password)
		req.Header.Set("Last-Event-ID", lastID)
		return web.Do(req)
	}
	l, failures := w.ledger(), 0
	w.send(100*time.Millisecond, func(int) error {
		var body strings.Builder
		var acknowledgements []func()
		for i := range 6 {
			key := fmt.Sprint(failures, "-", i%4) // a request without an answer may be stored after the next one
			value, acknowledged := l.next(key, 0)
			fmt.Fprintf(&body, "{\"key\":%q,\"value\":%s}\n", key, value)
			acknowledgements = append(acknowledgements, acknowledged)
		}
		err := attempt(w.ctx, func(ctx context.Context) error {
			resp, err := call(ctx, http.MethodPost, "records", body.String(), "")
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if _, err = io.Copy(io.Discard, resp.Body); resp.StatusCode != http.StatusOK {
				return errors.New(resp.Status)
			}
			return err
		})
		if err != nil {
			failures++
			return err
		}
		for _, acknowledged := range acknowledgements {
			acknowledged()
		}
		return nil
	})
	source := &eventSource{reader: l.reader("events", inOrder, storedOnce), next: map[int]int{}}
	w.loop(200*time.Millisecond, func(int) error {
		return attempt(w.ctx, func(ctx context.Context) error {
			resp, err := call(ctx, http.MethodGet, "events?max=100", "", source.lastID)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				text, _ := io.ReadAll(resp.Body)
				w.violation("an EventSource would give up: %s: %s", resp.Status, text)
			}
			return source.follow(bufio.NewScanner(resp.Body))
		})
	})
	return nil
}

// eventSource checks that each partition's offsets arrive one after the other.
type eventSource struct {
	*reader
	lastID string
	next   map[int]int
}

func (s *eventSource) follow(lines *bufio.Scanner) error {
	for event := map[string]string{}; lines.Scan(); {
		if name, value, _ := strings.Cut(lines.Text(), ": "); lines.Text() != "" {
			event[name] = value
			continue
		}
		if s.lastID = cmp.Or(event["id"], s.lastID); event["event"] == "" {
			var r struct {
				Partition, Offset int
				Value             string
			}
			if err := json.Unmarshal([]byte(event["data"]), &r); err != nil || r.Offset != s.next[r.Partition] {
				s.w.violation("got %s (%v), expected the offsets %v", event["data"], err, s.next)
			}
			s.next[r.Partition]++
			s.received(r.Value, fmt.Sprint(r.Partition, "@", r.Offset), time.Now())
		}
		clear(event)
	}
	return lines.Err()
}
