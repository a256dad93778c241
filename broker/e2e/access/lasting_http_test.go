package access

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// httpCall is a request with a holder's credential. Any goroutine may send it.
type httpCall struct {
	*http.Request
	h      *holder
	client *http.Client
}

// call takes "METHOD PATH", or the name of an action of AWS.
func (h *holder) call(listener, request, body string) httpCall {
	c := h.https(listener)
	method, target, isREST := strings.Cut(h.expand(request), " ")
	if !isREST {
		c, method, target = h.aws(listener, request), "POST", "/"
	}
	body = h.expand(body)
	req, err := http.NewRequestWithContext(h.ctx, method, c.site+target, strings.NewReader(body))
	must(h.T, err)
	req.Header = c.header
	switch {
	case h.secret() == "":
	case listener == "console":
		req.Header.Set("Cookie", h.cookie)
	case isREST:
		req.Header.Set("Authorization", h.authorization())
	default:
		must(h.T, v4.NewSigner().SignHTTP(h.ctx, aws.Credentials{AccessKeyID: h.login(), SecretAccessKey: h.secretKey},
			req, fmt.Sprintf("%x", sha256.Sum256([]byte(body))), listener, "us-east-1", time.Now()))
	}
	return httpCall{req, h, &c.client}
}

// send returns a whole response. A status of 400 or more is an error, except 503: it refuses no credential.
func (c httpCall) send() (string, http.Header, error) {
	req := c.Clone(c.Context())
	req.Body, _ = c.GetBody() // it reads from memory
	resp, err := c.client.Do(req)
	if err != nil {
		return "", nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusBadRequest && resp.StatusCode != http.StatusServiceUnavailable {
		err = fmt.Errorf("%s: %q", resp.Status, text)
	}
	return string(text), resp.Header, c.h.checked(text, err)
}

func (c httpCall) try() error {
	_, _, err := c.send()
	return err
}

func (c httpCall) field(key string) string {
	text, _, err := c.send()
	must(c.h.T, err)
	return c.h.field(text, key)
}

func (c httpCall) stream() io.Reader {
	resp, err := c.client.Do(c.Request)
	must(c.h.T, err)
	if resp.StatusCode != http.StatusOK {
		c.h.note(fmt.Errorf("status %s", resp.Status))
	}
	return resp.Body // the request's context closes it
}

func repeating(request, body string) opener {
	return func(h *holder, listener string) func() error {
		return h.paced(time.Second, h.call(listener, request, body).try)
	}
}

// downloading reads slowly. It takes a complete download for a failure, unless the credential is kept.
func downloading(h *holder, listener string) func() error {
	body := h.call(listener, "GET /export?topic=large", "").stream()
	return h.paced(100*time.Millisecond, func() error {
		_, err := io.CopyN(io.Discard, body, 48<<10)
		switch {
		case err != io.EOF:
			return err
		case h.way.kept:
			return nil
		}
		return errDelivered
	})
}

func awaitingPage(h *holder, listener string) func() error {
	c := h.call(listener, "GET /records?topic=OWN", "")
	c.Header.Set("Flotilla-Part", "1")
	next := func() error {
		_, header, err := c.send()
		c.Header.Set("If-None-Match", header.Get("ETag"))
		return err
	}
	h.note(next())
	return h.paced(100*time.Millisecond, next)
}

func followingEvents(h *holder, listener string) func() error {
	return h.reading(h.call(listener, "GET /v1/topics/OWN/events?partition=0&offset=0", "").stream())
}

// streamingRecords sends one record, and leaves the request open.
func streamingRecords(h *holder, listener string) func() error {
	cluster := h.call(listener, "GET /v3/clusters", "").field("cluster_id")
	c := h.call(listener, "POST /v3/clusters/"+cluster+"/topics/OWN/records", `{"value":{"type":"STRING","data":"a"}}`)
	rest, end := io.Pipe()
	h.Cleanup(func() { _ = end.Close() })
	c.Body, c.ContentLength = io.NopCloser(io.MultiReader(c.Body, rest)), -1
	return h.reading(c.stream())
}

func subscribingToShard(h *holder, listener string) func() error {
	call := func(action string, request object) httpCall {
		return h.call(listener, action, h.json(request))
	}
	stream := call("DescribeStreamSummary", object{"StreamName": h.own}).field("StreamARN")
	consumer := call("RegisterStreamConsumer", object{"StreamARN": stream, "ConsumerName": h.own}).field("ConsumerARN")
	return h.reading(call("SubscribeToShard", object{"ConsumerARN": consumer, "ShardId": firstShard,
		"StartingPosition": object{"Type": "TRIM_HORIZON"}}).stream())
}
