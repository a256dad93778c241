package sigv4

import (
	"net/http/httptest"
	"testing"
	"time"
)

// TestSignature checks an example of AWS (get-vanilla of its test suite for Signature Version 4).
func TestSignature(t *testing.T) {
	const secretKey = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"
	r := httptest.NewRequest("GET", "http://example.amazonaws.com/", nil)
	r.Header.Set("X-Amz-Date", "20150830T123600Z")
	now := time.Date(2015, 8, 30, 12, 40, 0, 0, time.UTC)
	a, ok := parseAuthorization(
		"AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/service/aws4_request, SignedHeaders=host;x-amz-date, " +
			"Signature=5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31")
	text, err := a.stringToSign(r, nil, now)
	if !ok || err != nil || a.user != "AKIDEXAMPLE" || a.sign(secretKey, text) != a.signature {
		t.Errorf("%+v, %v: %q", a, err, a.sign(secretKey, text))
	}
	if _, err := a.stringToSign(r, nil, now.Add(time.Hour)); err == nil {
		t.Error("an hour later, the signature still counts")
	}
	for _, again := range []string{"host", "Host"} {
		twice := authorization{headers: []string{"host", "x-amz-date", again}}
		if _, err := twice.stringToSign(r, nil, now); err == nil {
			t.Errorf("a header can be signed twice: %q", twice.headers)
		}
	}
	r.Header.Set("X-Amz-Target", "AmazonSQS.DeleteQueue")
	if _, err := a.stringToSign(r, nil, now); err == nil {
		t.Error("the action need not be signed")
	}
}

func TestTheHostIsSignedUnderEitherName(t *testing.T) {
	now := time.Date(2015, 8, 30, 12, 40, 0, 0, time.UTC)
	textFor := func(header, host string) (string, error) {
		r := httptest.NewRequest("POST", "https://"+host+"/", nil)
		r.Header.Set("X-Amz-Date", "20150830T123600Z")
		a := authorization{date: "20150830", headers: []string{header, "x-amz-date"}}
		return a.stringToSign(r, nil, now)
	}
	for _, header := range []string{"host", ":authority"} {
		text, err := textFor(header, "broker:4567")
		other, _ := textFor(header, "other:4567")
		if err != nil || text == other {
			t.Errorf("%s: the signature does not cover the host: %q, %v", header, text, err)
		}
	}
	if _, err := textFor("content-length", "broker:4567"); err == nil {
		t.Error("the host need not be signed")
	}
}
