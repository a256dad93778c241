package sqs

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
)

// clockSkew is how far the time of a signature may be from this broker's.
const clockSkew = 15 * time.Minute

// admit finds out who is calling: whoever has shown a certificate, or else has signed the request. Where the broker
// does not ask who clients are, it does not look at signatures.
func (s *Server) admit(r *http.Request, body []byte) (api.Caller, api.Session, error) {
	host := frontend.HostOf(r.RemoteAddr)
	who := api.Caller{Principal: api.Anonymous, Host: host, Listener: Listener, ClientID: clip(r.UserAgent())}
	c := frontend.ConnOf(r)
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
	a, ok := parseAuthorization(r.Header.Get("Authorization"))
	if !ok {
		return who, session,
			badSignature.errorf("Authentication is required: sign requests (AWS Signature Version 4).")
	}
	text, err := a.stringToSign(r, body, time.Now())
	if err != nil {
		return who, session, err
	}
	ctx := api.WithListener(r.Context(), Listener)
	session, err = s.front.Logins.Signature(ctx, host, a.user, func(secretKey string) bool {
		return hmac.Equal([]byte(a.signature), []byte(a.sign(secretKey, text)))
	})
	if err == nil {
		who.Principal = session.Principal
		c.Known()
	}
	return who, session, err
}

// authorization is the header of AWS Signature Version 4.
type authorization struct {
	user, date, region, service string // the credential
	headers                     []string
	signature                   string
}

const (
	algorithm  = "AWS4-HMAC-SHA256"
	terminator = "aws4_request"
	timeFormat = "20060102T150405Z"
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
			scope := strings.Split(value, "/")
			n := len(scope)
			if n < 5 || scope[n-1] != terminator {
				return a, false
			}
			a.user = strings.Join(scope[:n-4], "/")
			a.date, a.region, a.service = scope[n-4], scope[n-3], scope[n-2]
		case "SignedHeaders":
			a.headers = strings.Split(value, ";")
		case "Signature":
			a.signature = value
		}
	}
	return a, a.user != "" && a.signature != ""
}

// stringToSign is what the signature is of. It covers all of the request that has an effect.
func (a *authorization) stringToSign(r *http.Request, body []byte, now time.Time) (string, error) {
	date := r.Header.Get("X-Amz-Date")
	at, err := time.Parse(timeFormat, date)
	if err != nil || !strings.HasPrefix(date, a.date) || at.Sub(now).Abs() > clockSkew {
		return "", badSignature.errorf("Signature expired: it is dated %q, and the current time is %s.", clip(date),
			now.UTC().Format(timeFormat))
	}
	for _, name := range []string{"host", "x-amz-date", "x-amz-target"} {
		if !slices.Contains(a.headers, name) && (name != "x-amz-target" || r.Header.Get(name) != "") {
			return "", badSignature.errorf("The header %s must be signed.", name)
		}
	}
	if !distinctAndLower(a.headers) {
		return "", badSignature.errorf("SignedHeaders must name each header once, in lower case.")
	}
	var headers strings.Builder
	for _, name := range a.headers {
		value := strings.Join(r.Header.Values(name), ",")
		switch name {
		case "host":
			value = r.Host
		case "content-length":
			value = strconv.FormatInt(r.ContentLength, 10)
		}
		headers.WriteString(name + ":" + strings.Join(strings.Fields(value), " ") + "\n")
	}
	canonical := strings.Join([]string{
		r.Method, r.URL.EscapedPath(), canonicalQuery(r.URL.Query()), headers.String(), strings.Join(a.headers, ";"),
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
