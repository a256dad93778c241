package azure

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

const credentialsBytesMax = 64 << 10

// No error quotes the file.
var (
	errCredentials = errors.New("the credentials file must contain an account key, a SAS token or a connection string " +
		"with one of them, and have at most 64 KiB")
	errOtherAccount  = errors.New("the connection string in the credentials file is for another storage account")
	errOtherEndpoint = errors.New("the connection string in the credentials file names an endpoint other than the " +
		"default: configure that endpoint for the object store")
)

// secret is either an account key in base64 or a SAS token, as an encoded query.
type secret struct{ key, sas string }

func readSecret(cfg Config) (secret, error) {
	text, err := readFile(cfg.CredentialsFile)
	if err != nil {
		return secret{}, fmt.Errorf("reading the credentials file: %w", err)
	}
	return parseSecret(text, cfg)
}

// readFile returns errors without the path, in case the operator has passed the secret itself.
func readFile(path string) (string, error) {
	text, err := textfile.ReadFile(path, credentialsBytesMax)
	if err != nil {
		return "", errors.Unwrap(err)
	}
	return strings.TrimSpace(string(text)), nil
}

// parseSecret reads an account key, a SAS token or a connection string. A connection string never chooses the account
// or the endpoint, so that replacing the file cannot move the store.
func parseSecret(text string, cfg Config) (secret, error) {
	fields := map[string]string{}
	for field := range strings.SplitSeq(text, ";") {
		name, v, _ := strings.Cut(strings.TrimSpace(field), "=")
		fields[strings.ToLower(name)] = v
	}
	key, sas := fields["accountkey"], fields["sharedaccesssignature"]
	host := cfg.Account + ".blob." + cmp.Or(fields["endpointsuffix"], "core.windows.net")
	endpoint := strings.TrimSuffix(cmp.Or(fields["blobendpoint"], "https://"+host), "/")
	switch {
	case cmp.Or(fields["accountname"], cfg.Account) != cfg.Account:
		return secret{}, errOtherAccount
	case cfg.Endpoint == "" && endpoint != "https://"+cfg.Account+".blob.core.windows.net":
		return secret{}, errOtherEndpoint
	case key != "":
		return parseKey(key)
	case sas != "":
		return parseSAS(sas)
	case strings.Contains(text, "&"):
		return parseSAS(text)
	}
	return parseKey(text)
}

func parseKey(text string) (secret, error) {
	if key, err := base64.StdEncoding.DecodeString(text); err != nil || len(key) == 0 {
		return secret{}, errCredentials
	}
	return secret{key: text}, nil
}

// parseSAS also takes a SAS URL, of which it uses only the query.
func parseSAS(text string) (secret, error) {
	if _, query, ok := strings.Cut(text, "?"); ok {
		text = query
	}
	query, err := url.ParseQuery(text)
	if err != nil || query.Get("sig") == "" || query.Get("sv") == "" {
		return secret{}, errCredentials
	}
	return secret{sas: query.Encode()}, nil
}
