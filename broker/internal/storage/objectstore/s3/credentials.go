package s3

import (
	"errors"
	"fmt"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

const credentialsBytesMax = 64 << 10

// credentialsFile is a credentials.Provider that reads its file for each request, so that rotation needs no restart.
// minio-go's own provider would run a credential_process, and its errors can quote the file.
type credentialsFile struct {
	path string
	last *remote.LastValid
}

func (credentialsFile) IsExpired() bool { return true }

func (f credentialsFile) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return f.Retrieve()
}

func (f credentialsFile) Retrieve() (credentials.Value, error) {
	return remote.ReadOrKeep(f.last, f.read)
}

func (f credentialsFile) read() (credentials.Value, error) {
	text, err := textfile.ReadFile(f.path, credentialsBytesMax)
	if err != nil { // without the path, in case the operator passed the secret itself
		return credentials.Value{}, fmt.Errorf("reading the credentials file: %w", errors.Unwrap(err))
	}
	return parseCredentials(string(text))
}

var errCredentials = errors.New("the credentials file must set aws_access_key_id and aws_secret_access_key in the " +
	"default profile, and have at most 64 KiB")

// parseCredentials reads the default profile of an AWS credentials file, or the same keys without a section.
func parseCredentials(text string) (credentials.Value, error) {
	values, inDefault := map[string]string{}, true
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "[") {
			inDefault = line == "[default]"
		} else if key, value, ok := strings.Cut(line, "="); ok && inDefault {
			values[strings.ToLower(strings.TrimSpace(key))] = strings.TrimSpace(value)
		}
	}
	v := credentials.Value{AccessKeyID: values["aws_access_key_id"], SecretAccessKey: values["aws_secret_access_key"],
		SessionToken: values["aws_session_token"], SignerType: credentials.SignatureV4}
	if v.AccessKeyID == "" || v.SecretAccessKey == "" || len(text) > credentialsBytesMax {
		return credentials.Value{}, errCredentials
	}
	return v, nil
}
