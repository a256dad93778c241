package conformance

import (
	"net/http/httptest"
	"net/http/httputil"
	"sync/atomic"
	"testing"
)

// balance points the SDKs at a load balancer that sends each request to the next broker.
func balance(t *testing.T, brokers []string) {
	if len(brokers) != 3 {
		t.Fatalf("want three brokers, got %v", brokers)
	}
	var requests atomic.Int64
	balancer := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", brokers[int(requests.Add(1))%len(brokers)]
	}})
	t.Cleanup(func() {
		balancer.CloseClientConnections()
		balancer.Close()
	})
	t.Setenv("AWS_ENDPOINT_URL_SQS", balancer.URL)
}

func TestSDKsThroughBalancer(t *testing.T) {
	ready := start(t)
	balance(t, ready["sqs"])
	testSDKs(t, ready)
}
