package s3

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

// source is a service that issues temporary keys.
type source struct {
	name string
	// local is set for a service on the machine or its link, which no proxy can reach.
	local bool
	fetch func(context.Context, http.RoundTripper) (temporaryKeys, error)
}

// chooseSource picks one source by the variables that the platform sets, in the order of the AWS SDKs. A source that
// fails is never replaced by the next, because a pod would then act with its node's role.
func chooseSource(getenv func(string) string, bucketRegion string) (source, error) {
	switch {
	case getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return webIdentity(getenv, bucketRegion)
	case getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return containerRole(getenv)
	case strings.EqualFold(getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return source{}, errors.New("the environment names no web identity and no container credentials, and " +
			"AWS_EC2_METADATA_DISABLED rules out the instance role")
	}
	return instanceRole(getenv), nil
}

// webIdentity exchanges a service account's token at STS.
func webIdentity(getenv func(string) string, bucketRegion string) (source, error) {
	role, tokenFile := getenv("AWS_ROLE_ARN"), getenv("AWS_WEB_IDENTITY_TOKEN_FILE")
	session := cmp.Or(getenv("AWS_ROLE_SESSION_NAME"), "flotilla")
	region := cmp.Or(getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"), bucketRegion, defaultRegion)
	endpoint := "https://sts." + region + ".amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		endpoint += ".cn"
	}
	endpoint = cmp.Or(getenv("AWS_ENDPOINT_URL_STS"), endpoint)
	switch {
	case role == "":
		return source{}, errors.New("AWS_WEB_IDENTITY_TOKEN_FILE requires AWS_ROLE_ARN")
	case !maySendToken(endpoint):
		return source{}, errors.New("AWS_ENDPOINT_URL_STS must be an https URL, or have a loopback address")
	}
	fetch := func(ctx context.Context, transport http.RoundTripper) (temporaryKeys, error) {
		token, err := readToken(tokenFile)
		if err != nil {
			return temporaryKeys{}, err
		}
		form := url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "Version": {"2011-06-15"}, "RoleArn": {role},
			"RoleSessionName": {session}, "WebIdentityToken": {token}}
		answer, err := identityRequest{method: http.MethodPost, url: endpoint, body: form.Encode(),
			header: "Content-Type", value: "application/x-www-form-urlencoded", secret: token}.send(ctx, transport)
		if err != nil {
			return temporaryKeys{}, err
		}
		return parseKeys(answer, xml.Unmarshal)
	}
	return source{name: "assuming the role " + role + " with a web identity", fetch: fetch}, nil
}

// containerRole asks the agent of ECS or of EKS Pod Identity.
func containerRole(getenv func(string) string) (source, error) {
	endpoint := getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	if path := getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"); path != "" {
		endpoint = "http://" + ecsAgent + "/" + strings.TrimPrefix(path, "/")
	}
	if !maySendToken(endpoint) {
		return source{}, errors.New("AWS_CONTAINER_CREDENTIALS_FULL_URI must be an https URL, or have a loopback " +
			"address or that of the ECS or EKS agent")
	}
	fixedToken, tokenFile := getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN"), getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")
	fetch := func(ctx context.Context, transport http.RoundTripper) (_ temporaryKeys, err error) {
		token := fixedToken
		if tokenFile != "" {
			if token, err = readToken(tokenFile); err != nil {
				return temporaryKeys{}, err
			}
		}
		answer, err := identityRequest{method: http.MethodGet, url: endpoint, header: "Authorization", value: token,
			secret: token}.send(ctx, transport)
		if err != nil {
			return temporaryKeys{}, err
		}
		return parseKeys(answer, json.Unmarshal)
	}
	return source{name: "getting the credentials of the pod or task", local: true, fetch: fetch}, nil
}

// instanceRole asks the metadata service of EC2, with version 2 of its protocol only.
func instanceRole(getenv func(string) string) source {
	endpoint := "http://169.254.169.254"
	if strings.EqualFold(getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE"), "IPv6") {
		endpoint = "http://[fd00:ec2::254]"
	}
	endpoint = strings.TrimSuffix(cmp.Or(getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), endpoint), "/")
	fetch := func(ctx context.Context, transport http.RoundTripper) (temporaryKeys, error) {
		token, err := identityRequest{method: http.MethodPut, url: endpoint + "/latest/api/token",
			header: "X-Aws-Ec2-Metadata-Token-Ttl-Seconds", value: "60"}.send(ctx, transport)
		if err != nil {
			return temporaryKeys{}, fmt.Errorf("no IMDSv2 token (a container needs a hop limit of 2): %w", err)
		}
		get := identityRequest{method: http.MethodGet, url: endpoint + "/latest/meta-data/iam/security-credentials/",
			header: "X-Aws-Ec2-Metadata-Token", value: string(token), secret: string(token)}
		roles, err := get.send(ctx, transport)
		if err != nil {
			return temporaryKeys{}, fmt.Errorf("no role is attached, or it cannot be read: %w", err)
		}
		role, _, _ := strings.Cut(strings.TrimSpace(string(roles)), "\n")
		get.url += url.PathEscape(role)
		answer, err := get.send(ctx, transport)
		if err != nil {
			return temporaryKeys{}, err
		}
		return parseKeys(answer, json.Unmarshal)
	}
	return source{name: "the environment names no web identity and no container credentials; getting the instance role",
		local: true, fetch: fetch}
}

const ecsAgent = "169.254.170.2"

// maySendToken reports whether a request to a URL is encrypted or stays on the machine.
func maySendToken(endpoint string) bool {
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" {
		return false
	}
	address, _ := netip.ParseAddr(u.Hostname()) // a name is no loopback address
	local := address.IsLoopback() ||
		slices.Contains([]string{"localhost", ecsAgent, "169.254.170.23", "fd00:ec2::23"}, u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && local
}

// readToken runs for each renewal, because the platform replaces the file.
func readToken(path string) (string, error) {
	text, err := textfile.ReadFile(path, credentialsBytesMax)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	if token == "" {
		return "", fmt.Errorf("the token file %s is empty", path)
	}
	return token, nil
}
