package main

import (
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
)

// pagePaths returns the pages to measure. The first topic is a queue, and has the most subscriptions.
func pagePaths() []string {
	hot, plain, subscription := topicName(0), topicName(1), subscriptionName(0)
	paths := []string{
		"/", "/broker?id=1", "/topics", "/topics?page=2", "/topics?find=9",
		"/topic?name=" + hot, "/topic?name=" + plain,
		"/flow?topic=" + hot, "/flow?topic=" + plain, "/flow?topic=" + deadLetterTopic,
		"/readers", "/readers?page=2", "/readers?find=99", "/readers?kind=consumer-group", "/readers?topic=" + hot,
		"/reader?topic=" + hot + "&kind=subscription&name=" + subscription,
		"/reader?topic=" + hot + "&kind=consumer-group&name=" + groupName(0),
		"/groups", "/group?name=" + groupName(0),
		"/queues", "/queue?name=" + hot, "/queue?name=" + subscription, "/queue?name=" + deadLetterTopic,
		"/records?topic=" + hot, "/record?topic=" + hot + "&partition=0&offset=0",
		"/routing", "/routing?show=exchanges", "/routing?show=bindings", "/routing?show=connections",
		"/routing?show=consumers", "/route", "/clients", "/mqtt", "/mqtt/retained", "/pulsar", "/kinesis",
		"/users", "/acls", "/why", "/quotas", "/backups", "/mirrors", "/tenants", "/schemas", "/operate",
		"/do?action=pause-reader&plan=1&topic=" + hot + "&kind=subscription&reader=" + subscription,
		"/do?action=delete-topic&plan=1&topic=" + hot,
		"/routing?show=policies", "/groups?order=name", "/clients?order=-in",
	}
	for _, column := range strings.Fields("in records size retention expires") {
		paths = append(paths, "/topics?order=-"+column)
	}
	for _, column := range strings.Fields("name consumers in out ready dead-letters oldest") {
		paths = append(paths, "/queues?order=-"+column)
	}
	return paths
}

// errRefused is the answer of a page whose feature is not configured, such as backups without an object store.
var errRefused = errors.New("the request was refused")

// detailLink finds the links to pages whose parameters only their list knows.
var detailLink = regexp.MustCompile(`href="((/connection|/mqtt/session|/subject)\?[^"]+)"`)

// measurePages prints one line for each page. It also measures the first page of each sort that detailLink finds.
func measurePages(ctx context.Context, base string, o options, out io.Writer) error {
	fmt.Fprintf(out, "\n%9s %9s %7s  %s\n", "MEDIAN", "SLOWEST", "SIZE", "PAGE")
	var bad []string
	followed := map[string]bool{}
	for todo := pagePaths(); len(todo) > 0 && ctx.Err() == nil; todo = todo[1:] {
		times, body, err := timePage(ctx, base+todo[0], o.rounds)
		median, remark := times[len(times)/2], ""
		switch {
		case errors.Is(err, errRefused):
			remark = "  (refused)"
		case err != nil:
			bad, remark = append(bad, todo[0]), "  FAILED: "+err.Error()
		case median >= o.limit:
			bad, remark = append(bad, todo[0]), "  SLOW"
		case strings.Contains(body, ">incomplete<"):
			remark = "  (incomplete)"
		}
		fmt.Fprintf(out, "%6d ms %6d ms %4d kB  %s%s\n", median.Milliseconds(), slices.Max(times).Milliseconds(),
			len(body)/1000, todo[0], remark)
		for _, match := range detailLink.FindAllStringSubmatch(body, -1) {
			if !followed[match[2]] {
				followed[match[2]] = true
				todo = append(todo, html.UnescapeString(match[1]))
			}
		}
	}
	if len(bad) > 0 {
		return fmt.Errorf("slow or failed: %s", strings.Join(bad, " "))
	}
	return ctx.Err()
}

// timePage returns at least one time, in ascending order. Each request has an address of its own, so that the console
// renders the page anew.
func timePage(ctx context.Context, url string, rounds int) (times []time.Duration, body string, err error) {
	separator := "?"
	if strings.Contains(url, "?") {
		separator = "&"
	}
	for round := 0; round < rounds && err == nil; round++ {
		began := time.Now()
		body, err = get(ctx, fmt.Sprintf("%s%sround=%d", url, separator, round))
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times, body, err
}

func get(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
	case resp.StatusCode == http.StatusBadRequest:
		err = errRefused
	case resp.StatusCode != http.StatusOK:
		err = fmt.Errorf("status %d", resp.StatusCode)
	case strings.Contains(string(body), "this page cannot be shown"):
		err = errors.New("its template has failed")
	}
	return string(body), err
}
