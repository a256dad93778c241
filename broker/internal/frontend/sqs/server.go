package sqs

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/sigv4"
)

// Listener is the name of the listener, for permissions and the audit log.
const Listener = "SQS"

const (
	readTimeout = 60 * time.Second
	// writeTimeout counts from the end of a request's headers, so it leaves room for the longest wait for messages.
	writeTimeout = 90 * time.Second
)

// Options of a Server.
type Options struct {
	// Logins checks signatures; nil: nobody can sign.
	Logins api.Authenticator
	// DisksEncrypted is the operator's statement that the disks of all brokers are encrypted.
	DisksEncrypted bool
	// OnRequest is told how long each action took; nil: nobody is.
	OnRequest func(action string, took time.Duration)
	// Now is the clock from which delays count; nil: time.Now.
	Now    func() time.Time
	Logger hclog.Logger
}

// Server answers the SDKs. Serve runs it, Stop ends it; each is called once.
type Server struct {
	opts   Options
	front  *server.Server
	origin origin
}

// New makes a server that runs on its own, outside a broker.
func New(access api.Access, opts Options) *Server {
	return newServer(server.NewServer(server.Config{
		Name: Protocol.Name, Access: access, Logins: opts.Logins, OnRequest: opts.OnRequest, Logger: opts.Logger,
	}), opts)
}

func newServer(front *server.Server, opts Options) *Server {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	s := &Server{opts: opts, front: front}
	front.HandleHTTP(server.HTTP{
		Handler: http.HandlerFunc(s.serve), NotReady: s.respond,
		ReadTimeout: readTimeout, WriteTimeout: writeTimeout, DiscardBytes: discardMax,
	})
	return s
}

// Serve accepts connections until Stop, and then returns nil.
func (s *Server) Serve(l net.Listener) error { return s.front.Serve(Listener, l) }

// Stop ends the requests that wait for an event, lets others finish until ctx is done, and closes all connections.
func (s *Server) Stop(ctx context.Context) { s.front.Stop(ctx) }

// protocol is a way to write requests and answers.
type protocol interface {
	// decode fills in a request.
	decode(into any) error
	// encode writes the result of an action, and fail an error.
	encode(action, id string, result any) (contentType string, body []byte, err error)
	fail(h http.Header, id string, f *fault) (contentType string, body []byte, err error)
}

// ServeHTTP implements http.Handler, for use with another HTTP server than that of Serve.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.front.DiscardingBodies(http.HandlerFunc(s.serve), discardMax).ServeHTTP(w, r)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) { s.respond(w, r, nil) }

// respond answers a request. If refusal is not nil, that is the answer.
func (s *Server) respond(w http.ResponseWriter, r *http.Request, refusal error) {
	id := newID().String()
	ctx, delivery := s.front.Deliveries.BeginEncoded(r.Context(), 0)
	if delivery != nil {
		defer delivery.Close()
		r = r.WithContext(ctx)
	}
	p, action, result, err := s.answer(r, refusal)
	status := http.StatusOK
	var contentType string
	var body []byte
	if err == nil {
		contentType, body, err = p.encode(action, id, result)
	}
	if err != nil {
		f := toFault(err)
		if status = f.status; f.kind == internalFailure {
			s.front.Logger.Warn("a request failed", "action", action, "error", err)
		}
		contentType, body, _ = p.fail(w.Header(), id, f) // texts can always be encoded
	}
	if r.ContentLength > bodyMax { // the discarded bytes count against the limit for unauthenticated connections
		w.Header().Set("Connection", "close")
	}
	w.Header().Set("x-amzn-RequestId", id)
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	delivery.Resize(int64(cap(body)))
	defer delivery.Sending(server.ConnOf(r))()
	_, _ = w.Write(body) // fails if the client has left
}

// answer reads a request and carries it out. The protocol is known also after an error.
func (s *Server) answer(r *http.Request, refusal error) (p protocol, name string, result any, err error) {
	target, isJSON := strings.CutPrefix(targetOf(r), targetPrefix)
	if isJSON {
		p = jsonProtocol{}
	} else {
		p = queryAnswering(r, nil)
	}
	if r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != "" {
		return p, target, nil,
			accessDenied.errorf("Requests from browsers are refused to prevent cross-site request forgery.")
	}
	if refusal != nil {
		return p, target, nil, refusal
	}
	var who api.Caller
	var session api.Session
	memory := server.Account{Budget: s.front.Memory}
	defer memory.Close()
	body, err := readBody(r, &memory, func(body []byte) (err error) {
		if who, session, err = sigv4.Admit(s.front, Listener, "sqs", r, body); err != nil {
			return err
		}
		server.NoteRequest(server.ConnOf(r), who.Principal, "", r.UserAgent)
		return server.AdmitTenant(server.ConnOf(r), who.Principal)
	})
	if err != nil {
		return p, target, nil, err
	}
	if name = target; isJSON {
		p = jsonProtocol{body}
	} else {
		form, err := parseForm(r, body)
		if err != nil {
			return p, "", nil, err
		}
		p, name = queryAnswering(r, form), form.Get("Action")
	}
	a, ok := actions[name]
	if name == "" {
		return p, name, nil, noAction.errorf("The request names no action.")
	}
	// What a Query client sends to a queue's URL is about that queue.
	onQueue := !isJSON && strings.Contains(strings.Trim(r.URL.Path, "/"), "/")
	if !ok || onQueue && (name == "CreateQueue" || name == "ListQueues") {
		return p, name, nil, unknownAction.errorf("The action %s is not valid for this endpoint.", clip(name))
	}
	ctx, cancel := s.front.WhileValid(r.Context(), session)
	defer cancel()
	if name == "ReceiveMessage" { // a long poll ends at shutdown; other requests may finish
		defer context.AfterFunc(s.front.Stopping, cancel)()
	}
	began := time.Now()
	c := s.newCall(r, who, session, s.opts.Now())
	if err = server.Throttle(ctx, c, a.uses); err == nil {
		result, err = a.run(ctx, c, p.decode)
	}
	s.front.OnRequest(name, time.Since(began))
	if err != nil && ctx.Err() != nil {
		err = unavailable.errorf("The request was interrupted: try again.")
	}
	return p, name, result, err
}

// targetOf returns the action of a JSON request. Presigners move it from the header to the URL.
func targetOf(r *http.Request) string {
	if target := r.Header.Get("X-Amz-Target"); target != "" {
		return target
	}
	return r.URL.Query().Get("X-Amz-Target")
}

// parseForm reads the parameters of the Query protocol. Those in the body take precedence over those in the URL.
func parseForm(r *http.Request, body []byte) (url.Values, error) {
	text := string(body)
	if r.URL.RawQuery != "" {
		text += "&" + r.URL.RawQuery
	}
	if n := strings.Count(text, "&"); n >= formFieldsMax {
		return nil, malformed.errorf("The request has %d parameters: %d are allowed.", n, formFieldsMax)
	}
	form, err := url.ParseQuery(text)
	if err != nil {
		return nil, malformed.errorf("The request cannot be read: %v", err)
	}
	return form, nil
}

// newCall gives a caller the broker.
func (s *Server) newCall(r *http.Request, who api.Caller, session api.Session, now time.Time) *call {
	base := s.origin.of(r, server.OverTLS(server.ConnOf(r))) + "/" + account + "/"
	region := sigv4.Region(r)
	return &call{
		queues: s.front.Access(who), now: now, who: who.Principal, base: base,
		region: region, path: r.URL.Path, trace: r.Header.Get("X-Amzn-Trace-Id"), encrypted: s.opts.DisksEncrypted,
		background: func(f func(context.Context)) { s.background(session, f) }, clock: s.opts.Now,
		invocation: r.Header.Get("Amz-Sdk-Invocation-Id"),
	}
}

// background runs f until the server stops, or the session of whoever has asked for it ends.
func (s *Server) background(session api.Session, f func(context.Context)) {
	ctx, cancel := s.front.WhileValid(s.front.Stopping, session)
	s.front.Go(func() {
		defer cancel()
		_ = s.front.Panics.Run(panics.SQS, "move task", func() { f(ctx) })
	})
}
