package conformance

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// TestQueueURLs sends X-Forwarded-Proto: https to brokers with different flags.
func TestQueueURLs(t *testing.T) {
	for flag, want := range map[string]string{
		"--sqs-http-proxies=127.0.0.2":             "http://BROKER",
		"--sqs-http-proxies=::1,127.0.0.0/8":       "https://BROKER",
		"--trusted-proxies=127.0.0.1":              "https://BROKER",
		"--sqs-public-url=https://queues.invalid/": "https://queues.invalid",
	} {
		t.Run(flag, func(t *testing.T) {
			args := []string{"broker", "--id=1", "--bootstrap-expect=1", "--data-dir", t.TempDir(), flag}
			for _, listener := range []string{"grpc", "peer", "gossip", "kafka", "metrics", "sqs"} {
				args = append(args, "--"+listener+"-addr=127.0.0.1:0")
			}
			ready := launch(t, args...)
			dial := func(context.Context, string, string) (net.Conn, error) {
				c, err := net.Dial("tcp", ready["sqs"][0])
				if err == nil && strings.HasPrefix(flag, "--trusted-proxies") {
					_, err = io.WriteString(c, "PROXY TCP4 127.0.0.9 127.0.0.1 1000 443\r\n")
				}
				return c, err
			}
			a := newApplication(t, ready, sqs.WithAPIOptions(smithyhttp.SetHeaderValue("X-Forwarded-Proto", "https")),
				func(o *sqs.Options) { o.HTTPClient = &http.Client{Transport: &http.Transport{DialContext: dial}} })
			want := strings.Replace(want, "BROKER", ready["sqs"][0], 1) + "/000000000000/jobs"
			if created, found := *a.create(t, "jobs"), *a.find(t, "jobs"); created != want || found != want {
				t.Errorf("want %s, got %s and %s", want, created, found)
			}
		})
	}
}

// TestPresigned gives URLs from the SDK's signer to an HTTP client that has no credentials.
func TestPresigned(t *testing.T) {
	dir := t.TempDir()
	ready := launch(t, "dev", "--secure", "--dir", dir, "--port-base", "0")
	clients := filepath.Join(dir, "clients")
	keys := newApplication(t, ready).cli(t, "a long test password\n", "user", "set", "admin", "--secret-key",
		"--tls-dir", clients)
	_, secret, _ := strings.Cut(strings.TrimSpace(keys), "AWS_SECRET_ACCESS_KEY=")
	ca, err := os.ReadFile(filepath.Join(clients, "ca.crt"))
	wantCode(t, err, "")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}

	const queue, refused = "/000000000000/jobs?Action=", "SignatureDoesNotMatch"
	for _, c := range []struct {
		url, target, body, appended, want string
		age                               time.Duration
	}{
		{url: "/?Action=CreateQueue&QueueName=jobs", want: "<QueueUrl>https://"},
		{url: queue + "SendMessage&MessageBody=a%20b%2B&X-Amz-Expires=7200", age: time.Hour, want: "<MessageId>"},
		{url: queue + "PurgeQueue&X-Amz-Expires=60", age: 2 * time.Minute, want: "Signature expired"},
		{url: queue + "PurgeQueue&X-Amz-Expires=7200", age: -time.Hour, want: "Signature expired"},
		{url: queue + "PurgeQueue&X-Amz-Expires=604801", want: "X-Amz-Expires must"},
		{url: queue + "PurgeQueue", age: time.Hour, appended: "&X-Amz-Expires=7200", want: refused},
		{url: queue + "PurgeQueue", appended: "&QueueUrl=other", want: refused},
		{url: queue + "ReceiveMessage&WaitTimeSeconds=20", want: "<Body>a b+</Body>"},
		{url: queue + "SetQueueAttributes", body: "Attribute.Name=DelaySeconds&Attribute.Value=35", want: "<SetQueue"},
		{url: queue + "GetQueueAttributes&AttributeName=DelaySeconds", want: "<Value>35</Value>"},
		{url: "/", target: "AmazonSQS.GetQueueUrl", body: `{"QueueName":"jobs"}`, want: `{"QueueUrl":`},
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+ready["sqs"][0]+c.url,
			strings.NewReader(c.body))
		if wantCode(t, err, ""); c.body != "" {
			req.Method = http.MethodPost
		}
		if c.target != "" {
			req.Header.Set("X-Amz-Target", c.target)
		}
		signed, header, err := v4.NewSigner().PresignHTTP(t.Context(),
			aws.Credentials{AccessKeyID: "admin", SecretAccessKey: secret}, req,
			fmt.Sprintf("%x", sha256.Sum256([]byte(c.body))), "sqs", "eu-central-1", time.Now().Add(-c.age))
		wantCode(t, err, "")
		_, req.URL.RawQuery, _ = strings.Cut(signed+c.appended, "?")
		req.Header = header
		resp, err := client.Do(req)
		wantCode(t, err, "")
		answer, err := io.ReadAll(resp.Body)
		if _ = resp.Body.Close(); err != nil || !strings.Contains(string(answer), c.want) {
			t.Errorf("%+v: %s, %v", c, answer, err)
		}
	}
}
