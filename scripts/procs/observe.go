package procs

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
)

// Metrics returns the metrics of broker i by their names, with labels as in Prometheus' text format. It needs
// Config.Metrics.
func (c *Cluster) Metrics(ctx context.Context, i int) (map[string]float64, error) {
	body, err := c.get(ctx, i, "/metrics")
	if err != nil {
		return nil, err
	}
	metrics := map[string]float64{}
	for line := range strings.Lines(string(body)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if v, err := strconv.ParseFloat(value, 64); err == nil {
			metrics[name] = v
		}
	}
	return metrics, nil
}

// Sum adds up a metric of all brokers.
func (c *Cluster) Sum(ctx context.Context, name string) (sum float64, err error) {
	for i := range c.addrs {
		metrics, err := c.Metrics(ctx, i)
		if err != nil {
			return 0, err
		}
		v, ok := metrics[name]
		if !ok {
			return 0, fmt.Errorf("broker %d has no metric %s", i+1, name)
		}
		sum += v
	}
	return sum, nil
}

// Profile writes a profile of broker i to a file. what is a page of net/http/pprof, such as "profile?seconds=5". It
// needs Config.Metrics.
func (c *Cluster) Profile(ctx context.Context, i int, what, file string) error {
	body, err := c.get(ctx, i, "/debug/pprof/"+what)
	if err != nil {
		return err
	}
	return os.WriteFile(file, body, 0o644)
}

func (c *Cluster) get(ctx context.Context, i int, path string) ([]byte, error) {
	scheme, web := "http://", http.DefaultClient
	if c.cfg.TLS != nil {
		scheme = "https://"
		web = &http.Client{Transport: &http.Transport{TLSClientConfig: c.cfg.TLS, DisableKeepAlives: true}}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+c.MetricsAddr(i)+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := web.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", req.URL, resp.Status)
	}
	return io.ReadAll(resp.Body)
}
