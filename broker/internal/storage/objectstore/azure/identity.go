package azure

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

const (
	storageScope = "https://storage.azure.com/.default"
	// tokenTimeout limits the time for obtaining a token, with all attempts.
	tokenTimeout = 30 * time.Second
)

// entraCode matches the error codes of Microsoft Entra ID.
var entraCode = regexp.MustCompile(`AADSTS\d{1,10}`)

// identity obtains tokens from AKS workload identity if the pod has its token file, and else from the managed identity.
// It has no other source and no fallback. The SDK caches a token, and renews it before it expires.
type identity struct {
	source     string
	tokenFile  string
	credential azcore.TokenCredential
	transport  *remote.Transport
}

// newIdentity reads the environment and sends no request.
func newIdentity(cfg Config) (_ *identity, err error) {
	cfg.CAFile = cfg.identityCAFile
	id := &identity{source: "workload identity", tokenFile: os.Getenv("AZURE_FEDERATED_TOKEN_FILE")}
	if id.transport, err = remote.NewTransport(cfg.Options); err != nil {
		return nil, err
	}
	tenant, client := os.Getenv("AZURE_TENANT_ID"), os.Getenv("AZURE_CLIENT_ID")
	switch {
	case id.tokenFile == "":
		id.source, id.transport = "managed identity", id.transport.Direct()
		opts := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: id.options()}
		if client != "" {
			opts.ID = azidentity.ClientID(client)
		}
		id.credential, err = azidentity.NewManagedIdentityCredential(opts)
	case tenant == "" || client == "":
		err = errors.New("AZURE_FEDERATED_TOKEN_FILE requires AZURE_TENANT_ID and AZURE_CLIENT_ID")
	default:
		// Instance discovery would ask the public cloud about the authority that AZURE_AUTHORITY_HOST names.
		id.credential, err = azidentity.NewClientAssertionCredential(tenant, client,
			func(context.Context) (string, error) { return readFile(id.tokenFile) },
			&azidentity.ClientAssertionCredentialOptions{ClientOptions: id.options(), DisableInstanceDiscovery: true})
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", objectstore.ErrNoIdentity, id.source, err)
	}
	return id, nil
}

func (id *identity) options() policy.ClientOptions {
	return policy.ClientOptions{Retry: retries, Transport: sender{transport: id.transport}}
}

// GetToken implements azcore.TokenCredential.
func (id *identity) GetToken(ctx context.Context, opts policy.TokenRequestOptions) (azcore.AccessToken, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	token, err := id.credential.GetToken(ctx, opts)
	if err != nil {
		return token, fmt.Errorf("%w: obtaining a token for the %s: %w", objectstore.ErrNoIdentity, id.source,
			id.explain(ctx, err))
	}
	return token, nil
}

// explain replaces an error of azidentity, which quotes the response and so can contain a token.
func (id *identity) explain(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if id.tokenFile != "" {
		if _, err := readFile(id.tokenFile); err != nil {
			return fmt.Errorf("reading AZURE_FEDERATED_TOKEN_FILE: %w", err)
		}
	}
	failure, ok := errors.AsType[*azidentity.AuthenticationFailedError](err)
	if !ok || failure.RawResponse == nil {
		return errors.New("the token service cannot be reached, has no such identity, or has sent an invalid response")
	}
	status := failure.RawResponse.StatusCode
	detail := fmt.Sprintf("the token service has answered with status %d", status)
	if code := entraCode.FindString(err.Error()); code != "" {
		detail += " and code " + code
	}
	switch status {
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: %s", objectstore.ErrDenied, detail)
	}
	return errors.New(detail)
}
