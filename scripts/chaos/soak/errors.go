package main

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// note counts a client's error, if there is one. Errors are expected while brokers are down. A rejection of valid
// credentials is a violation, because applications do not retry it.
func (w *workload) note(err error) {
	if err == nil || w.ctx.Err() != nil {
		return
	}
	w.clientErrors.add(err)
	w.record(w.incidentOf(err))
	if w.undisturbed.Load() {
		w.violation("an error while the noisy tenant is active: %v", err)
	}
	if accessDenied(err) {
		w.violation("a permitted request was denied: %v", err)
	}
}

func accessDenied(err error) bool {
	if resp, ok := errors.AsType[*awshttp.ResponseError](err); ok {
		return resp.HTTPStatusCode() == http.StatusForbidden
	}
	if e, ok := errors.AsType[*sr.ResponseError](err); ok {
		return e.StatusCode == http.StatusUnauthorized || e.StatusCode == http.StatusForbidden
	}
	if e, ok := errors.AsType[*amqp.Error](err); ok {
		return e.Code == amqp.AccessRefused
	}
	return status.Code(err) == codes.Unauthenticated || status.Code(err) == codes.PermissionDenied ||
		errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) ||
		errors.Is(err, kerr.GroupAuthorizationFailed)
}

// errorTally counts errors by their text, ignoring numbers and request details.
type errorTally struct {
	mu    sync.Mutex
	count map[string]int
	last  map[string]time.Time
}

var errorDetails = regexp.MustCompile(`^operation error .*RequestID: [^,]*|\d[\d.:]*`)

func (t *errorTally) add(err error) {
	const kindsMax = 20
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.count == nil {
		t.count, t.last = map[string]int{}, map[string]time.Time{}
	}
	kind := fmt.Sprintf("%.200s", errorDetails.ReplaceAllString(err.Error(), "#"))
	if t.count[kind] == 0 && len(t.count) >= kindsMax {
		kind = "others"
	}
	t.count[kind]++
	t.last[kind] = time.Now()
}

func (t *errorTally) print(workload string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, kind := range slices.Sorted(maps.Keys(t.count)) {
		fmt.Printf("%5d, last at %s  %s: %s\n", t.count[kind], t.last[kind].Format(time.TimeOnly), workload, kind)
	}
}
