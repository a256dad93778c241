// Package kinesis serves the API of Amazon Kinesis Data Streams, as docs/reference/kinesis.md describes it. Package
// streams keeps the shards, and the catalog keeps tags and consumers, so any broker serves any request.
package kinesis

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/sigv4"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	listener = "KINESIS"
	// bodyMax leaves room for putBytesMax in Base64, with escaped keys.
	bodyMax = 16 << 20
	// discardMax is the longest refused request that is read to its end, so that its client sees the error.
	discardMax = 32 << 20
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "kinesis", Title: "Amazon Kinesis", Listener: listener,
	Start: func(front *server.Server, h server.Host) error {
		s := &endpoint{front, h}
		front.HandleHTTP(server.HTTP{
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, nil) }),
			NotReady: func(w http.ResponseWriter, r *http.Request, err error) {
				s.serve(w, r, unavailable.errorf("%v", err))
			},
			Multiplexed: true, ReadTimeout: time.Minute, WriteTimeout: 2 * time.Minute, DiscardBytes: discardMax,
		})
		return nil
	},
}

type endpoint struct {
	front *server.Server
	host  server.Host
}

// call is one request.
type call struct {
	*endpoint
	w        http.ResponseWriter
	r        *http.Request
	encoding *encoding
	broker   api.Broker // as the caller reaches it
}

func (s *endpoint) serve(w http.ResponseWriter, r *http.Request, err error) {
	c := &call{endpoint: s, w: w, r: r, encoding: encodingOf(r.Header.Get("Content-Type"))}
	w.Header().Set(requestIDHeader, newRequestID())
	if err == nil {
		err = c.run()
	}
	if err != nil {
		f := c.report(err)
		w.Header().Set("X-Amzn-ErrorType", string(f.Kind))
		_ = c.reply(f.Kind.status(), f) // texts can always be encoded
	}
}

const requestIDHeader = "X-Amzn-RequestId"

func newRequestID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// report converts an error for the client, and logs it if it is unexpected.
func (c *call) report(err error) *fault {
	f := toFault(err)
	if f.Kind == internalFailure {
		c.front.Logger.Warn("a request failed", "error", err)
	}
	return f
}

// run returns an error only if it has not begun the response.
func (c *call) run() error {
	if c.r.Header.Get("Sec-Fetch-Site") != "" || c.r.Header.Get("Origin") != "" {
		return accessDenied.errorf("Requests from browsers are refused to prevent cross-site request forgery.")
	}
	memory := server.Account{Budget: c.front.Memory}
	defer memory.Close()
	body, who, session, err := c.admit(&memory)
	if err != nil {
		return err
	}
	target := c.r.Header.Get("X-Amz-Target")
	if serviceOf(c.r, body) == "sts" {
		return c.getCallerIdentity(who.Principal)
	}
	name, ours := strings.CutPrefix(target, targetPrefix)
	op, known := operations[name]
	if !ours || !known || c.r.Method != http.MethodPost {
		return unknownOperation.errorf("The operation %.100q is not supported.", name)
	}
	defer func(began time.Time) { c.front.OnRequest(name, time.Since(began)) }(time.Now())
	ctx, cancel := c.front.WhileValid(c.r.Context(), session)
	defer cancel()
	c.broker = c.front.Access(who)
	if err := cmp.Or(c.checkLevel(), server.Throttle(ctx, c.broker, op.uses)); err != nil {
		return err
	}
	handle, err := op.parse(c.encoding, body)
	if err != nil {
		return err
	}
	if op.uses == api.UsesFetch { // a subscription lasts for minutes
		memory.Close()
	}
	return handle(ctx, c)
}

// serviceOf returns the AWS service that a request is meant for.
func serviceOf(r *http.Request, body []byte) string {
	if r.Header.Get("X-Amz-Target") == "" && asksIdentity(r, body) {
		return "sts"
	}
	return "kinesis"
}

// admit reads the body and authenticates the caller.
func (c *call) admit(memory *server.Account) (body []byte, who api.Caller, session api.Session, err error) {
	if n := c.r.ContentLength; n < 0 || n > bodyMax {
		c.w.Header().Set("Connection", "close")
		return nil, who, session, invalidArgument.errorf("A request needs a Content-Length of at most %d.", bodyMax)
	}
	body, err = server.ReadBody(c.r, memory, func(body []byte) (err error) {
		if who, session, err = sigv4.Admit(c.front, listener, serviceOf(c.r, body), c.r, body); err != nil {
			return err
		}
		server.NoteRequest(server.ConnOf(c.r), who.Principal, "", c.r.UserAgent)
		return server.AdmitTenant(server.ConnOf(c.r), who.Principal)
	})
	return body, who, session, err
}

func (s *endpoint) checkLevel() error {
	level, err := s.host.Level(feature.Streams, api.CodeCoordinatorNotAvailable)
	if err == nil && level < feature.Streams {
		return unavailable.errorf("Kinesis needs feature level %d and the cluster has %d: upgrade all brokers first.",
			feature.Streams, level)
	}
	return err
}

// object is a structure in a response.
type object = map[string]any

// ok sends the result of an operation.
func (c *call) ok(result object) error { return c.reply(http.StatusOK, result) }

// done ends an operation that has no result.
func (c *call) done(err error) error {
	if err == nil {
		c.respond(http.StatusOK, c.encoding.contentType, nil)
	}
	return err
}

func (c *call) reply(status int, result any) error {
	body, err := c.encoding.marshal(result)
	if err == nil {
		c.respond(status, c.encoding.contentType, body)
	}
	return err
}

func (c *call) respond(status int, contentType string, body []byte) {
	c.w.Header().Set("Content-Type", contentType)
	c.w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	c.w.WriteHeader(status)
	_, _ = server.CopyingWrites(c.w, c.r).Write(body) // fails if the client has left
}

func (s *endpoint) now() millis { return millis(s.host.Now().UnixMilli()) }
