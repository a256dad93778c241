package s3

import (
	"context"
	"fmt"
	"os"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// Keys provides AWS credentials to the clients of other services, from the same sources as those of a Store.
type Keys struct {
	file     credentialsFile
	identity *identity // nil with a credentials file
}

// NewKeys uses the credentials, the region and Dial of a configuration. It sends no request.
func NewKeys(cfg Config) (*Keys, error) {
	k := &Keys{file: credentialsFile{cfg.CredentialsFile, cfg.LastValid}}
	var err error
	if cfg.WorkloadIdentity {
		k.identity, err = newIdentity(cfg, os.Getenv)
	} else {
		_, err = k.file.Retrieve()
	}
	if err != nil {
		return nil, err
	}
	return k, nil
}

// Get returns the current credentials.
func (k *Keys) Get(ctx context.Context) (credentials.Value, error) {
	if k.identity == nil {
		return k.file.Retrieve()
	}
	value, err := k.identity.renewal.Get(ctx)
	if err != nil {
		return value, fmt.Errorf("%w: %w", objectstore.ErrNoIdentity, err)
	}
	return value, nil
}

// Close ends the renewal of credentials.
func (k *Keys) Close() {
	if k.identity != nil {
		k.identity.close()
	}
}
