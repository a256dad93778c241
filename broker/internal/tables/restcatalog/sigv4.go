package restcatalog

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/url"
	"regexp"

	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/s3"
)

var awsHost = regexp.MustCompile(
	`(?:^|\.)(glue|s3tables|execute-api)(?:-fips)?\.([a-z0-9-]+)\.amazonaws\.com(?:\.cn)?$`)

// sigV4 signs requests with AWS Signature Version 4.
type sigV4 struct {
	keys            *s3.Keys
	region, service string
}

func newSigV4(cfg Config, endpoint *url.URL) (authenticator, error) {
	region, service := "us-east-1", "execute-api"
	if match := awsHost.FindStringSubmatch(endpoint.Hostname()); match != nil {
		region, service = match[2], match[1]
	}
	region, service = cmp.Or(cfg.Region, region), cmp.Or(cfg.Service, service)
	keys, err := s3.NewKeys(s3.Config{Region: region, Options: remote.Options{Dial: cfg.Dial,
		CredentialsFile: cfg.CredentialsFile, WorkloadIdentity: cfg.CredentialsFile == WorkloadIdentity,
		LastValid: cfg.LastValid}})
	if err != nil {
		return nil, err
	}
	return &sigV4{keys: keys, region: region, service: service}, nil
}

func (s *sigV4) authorize(req *http.Request, body []byte) ([]string, error) {
	keys, err := s.keys.Get(req.Context())
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(body)
	req.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(sum[:]))
	signed := req.Clone(req.Context())
	if s.service != signer.ServiceTypeS3 {
		// The signer escapes the path once, as S3 expects. All other services expect it twice.
		signed.URL.Path = req.URL.EscapedPath()
	}
	req.Header = signer.SignV4WithServiceType(*signed, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken,
		s.region, s.service).Header
	return []string{req.Header.Get("Authorization"), keys.SessionToken, keys.SecretAccessKey}, nil
}

func (*sigV4) discard(*http.Request) bool { return false }

func (s *sigV4) close() { s.keys.Close() }
