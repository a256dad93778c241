// Package sigv4 authenticates requests by AWS Signature Version 4.
package sigv4

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// clockSkew is how far the time of a signature may be from this broker's.
const clockSkew = 15 * time.Minute

// presignedMax is the longest validity of a presigned request.
const presignedMax = 7 * 24 * time.Hour

// Error says why a request's signature is missing, malformed or expired.
type Error string

func (e Error) Error() string { return string(e) }

// ErrUnsigned says that a request has no signature that can be parsed.
const ErrUnsigned Error = "Authentication is required: sign requests (AWS Signature Version 4)."

func errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

func clip(s string) string { return s[:min(len(s), 256)] }

// Region returns the region that a request is signed for, or us-east-1.
func Region(r *http.Request) string {
	if a, ok := authorizationOf(r); ok && a.region != "" {
		return clip(a.region)
	}
	return "us-east-1"
}

// Admit finds out who is calling: whoever has shown a certificate, or else has signed the request. Where the broker
// does not ask who clients are, it does not look at signatures. A signature must be scoped to the service.
func Admit(
	front *server.Server, listener, service string, r *http.Request, body []byte,
) (api.Caller, api.Session, error) {
	host := server.HostOf(r.RemoteAddr)
	who := api.Caller{Principal: api.Anonymous, Host: host, Listener: listener, ClientID: clip(r.UserAgent())}
	c := server.ConnOf(r)
	if c == nil {
		return who, api.Session{}, nil
	}
	session, err := c.Session()
	if err != nil {
		return who, session, err
	}
	if session.Principal != (api.Principal{}) {
		who.Principal = session.Principal
		return who, session, nil
	}
	a, ok := authorizationOf(r)
	if !ok {
		return who, session, ErrUnsigned
	}
	if err := a.checkService(service); err != nil {
		return who, session, err
	}
	text, err := a.stringToSign(r, body, time.Now())
	if err != nil {
		return who, session, err
	}
	ctx := api.WithListener(r.Context(), listener)
	session, err = front.Logins.Signature(ctx, host, a.user, func(secretKey string) bool {
		return hmac.Equal([]byte(a.signature), []byte(a.sign(secretKey, text)))
	})
	if err == nil {
		who.Principal = session.Principal
		c.Known()
	}
	return who, session, err
}

// authorization is an AWS Signature Version 4.
type authorization struct {
	user, date, region, service string // the credential
	headers                     []string
	signature                   string
	presigned                   bool // it is in the URL, not in a header
}

const (
	algorithm  = "AWS4-HMAC-SHA256"
	terminator = "aws4_request"
	timeFormat = "20060102T150405Z"
	dayFormat  = "20060102"
	// authority is HTTP/2's name for the host. The SDK for JavaScript signs it under that name.
	authority = ":authority"
)

// parseAuthorization reads "AWS4-HMAC-SHA256 Credential=USER/DATE/REGION/SERVICE/aws4_request, SignedHeaders=a;b,
// Signature=HEX". USER may have slashes.
func parseAuthorization(header string) (a authorization, ok bool) {
	rest, ok := strings.CutPrefix(header, algorithm+" ")
	if !ok {
		return a, false
	}
	for part := range strings.SplitSeq(rest, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		switch key {
		case "Credential":
			if !a.setCredential(value) {
				return a, false
			}
		case "SignedHeaders":
			a.headers = strings.Split(value, ";")
		case "Signature":
			a.signature = value
		}
	}
	return a, a.user != "" && a.signature != ""
}

// authorizationOf finds a request's signature in its header, or else in its URL.
func authorizationOf(r *http.Request) (a authorization, ok bool) {
	if header := r.Header.Get("Authorization"); header != "" {
		return parseAuthorization(header)
	}
	q := r.URL.Query()
	a.presigned, a.signature, a.headers = true, q.Get("X-Amz-Signature"), strings.Split(q.Get("X-Amz-SignedHeaders"), ";")
	ok = a.setCredential(q.Get("X-Amz-Credential"))
	return a, ok && q.Get("X-Amz-Algorithm") == algorithm && a.user != "" && a.signature != ""
}

func (a *authorization) setCredential(text string) (ok bool) {
	scope := strings.Split(text, "/")
	n := len(scope)
	if n < 5 || scope[n-1] != terminator {
		return false
	}
	a.user = strings.Join(scope[:n-4], "/")
	a.date, a.region, a.service = scope[n-4], scope[n-3], scope[n-2]
	return true
}

// checkDate returns the time of the signature as the client wrote it, if the signature is valid now.
func (a *authorization) checkDate(h http.Header, query url.Values, now time.Time) (string, error) {
	date, validity := h.Get("X-Amz-Date"), clockSkew
	if a.presigned {
		date = query.Get("X-Amz-Date")
	}
	if a.presigned && query.Has("X-Amz-Expires") {
		seconds, err := strconv.ParseUint(query.Get("X-Amz-Expires"), 10, 32)
		if validity = time.Duration(seconds) * time.Second; err != nil || validity > presignedMax {
			return "", errorf("X-Amz-Expires must be a number of seconds up to %.0f.", presignedMax.Seconds())
		}
	}
	at, err := time.Parse(timeFormat, date)
	if err != nil || at.Sub(now) > clockSkew || now.Sub(at) > validity {
		return "", errorf("Signature expired: it is dated %q, and the current time is %s.", clip(date),
			now.UTC().Format(timeFormat))
	}
	if day := at.Format(dayFormat); a.date != day {
		return "", errorf("The credential is scoped to the date %q, but the request is dated %s.", clip(a.date), day)
	}
	return date, nil
}

// checkService refuses a signing key that was derived for another service.
func (a *authorization) checkService(service string) error {
	if a.service != service {
		return errorf("The credential must be scoped to the service %q, not to %q.", service, clip(a.service))
	}
	return nil
}

// stringToSign is what the signature is of. It covers all of the request that has an effect.
func (a *authorization) stringToSign(r *http.Request, body []byte, now time.Time) (string, error) {
	query := r.URL.Query()
	date, err := a.checkDate(r.Header, query, now)
	if err != nil {
		return "", err
	}
	if a.presigned {
		query.Del("X-Amz-Signature")
	}
	if !slices.Contains(a.headers, "host") && !slices.Contains(a.headers, authority) {
		return "", errorf("The header host must be signed.")
	}
	for _, name := range []string{"x-amz-date", "x-amz-target"} {
		if !slices.Contains(a.headers, name) && r.Header.Get(name) != "" {
			return "", errorf("The header %s must be signed.", name)
		}
	}
	if !distinctAndLower(a.headers) {
		return "", errorf("SignedHeaders must name each header once, in lower case.")
	}
	var headers strings.Builder
	for _, name := range a.headers {
		value := strings.Join(r.Header.Values(name), ",")
		switch name {
		case "host", authority:
			value = r.Host
		case "content-length":
			value = strconv.FormatInt(r.ContentLength, 10)
		}
		headers.WriteString(name + ":" + strings.Join(strings.Fields(value), " ") + "\n")
	}
	canonical := strings.Join([]string{
		r.Method, r.URL.EscapedPath(), canonicalQuery(query), headers.String(), strings.Join(a.headers, ";"),
		hexOf(body),
	}, "\n")
	return strings.Join([]string{algorithm, date, strings.Join([]string{a.date, a.region, a.service, terminator}, "/"),
		hexOf([]byte(canonical))}, "\n"), nil
}

// distinctAndLower keeps a stranger from having one long header copied thousands of times. The order of the names does
// no harm, so it is left to the signer.
func distinctAndLower(names []string) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(names)))) == len(names) &&
		!slices.ContainsFunc(names, func(name string) bool { return name != strings.ToLower(name) })
}

// canonicalQuery sorts parameters by name and value, and escapes them by RFC 3986.
func canonicalQuery(q url.Values) string {
	for _, list := range q {
		slices.Sort(list)
	}
	return strings.ReplaceAll(q.Encode(), "+", "%20")
}

func hexOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// sign makes the signature of a text.
func (a *authorization) sign(secretKey, text string) string {
	key := []byte("AWS4" + secretKey)
	for _, part := range []string{a.date, a.region, a.service, terminator, text} {
		m := hmac.New(sha256.New, key)
		m.Write([]byte(part))
		key = m.Sum(nil)
	}
	return hex.EncodeToString(key)
}
