package azure

import (
	"errors"
	"net/netip"
	"regexp"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

var (
	accountName   = regexp.MustCompile(`^[a-z0-9]{3,24}$`)
	containerName = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)
	scopeName     = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9-]{2,62}$`)

	// tiers are the access tiers from which a blob can be read at once, by their names in lower case.
	tiers = map[string]blob.AccessTier{"hot": blob.AccessTierHot, "cool": blob.AccessTierCool, "cold": blob.AccessTierCold}
)

// Config says where the objects are. KMSKey is an encryption scope, and StorageClass is an access tier.
type Config struct {
	remote.Options
	Account, Container string

	// identityCAFile replaces the system's certificate authorities for the token service, in tests.
	identityCAFile string
}

// Validate reads no files. Its errors do not quote the endpoint, which may contain a secret.
func (c *Config) Validate() error {
	switch {
	case !accountName.MatchString(c.Account):
		return errors.New("the storage account name must have 3 to 24 lower-case letters or digits")
	case len(c.Container) < 3 || len(c.Container) > 63 || !containerName.MatchString(c.Container):
		return errors.New("the container name must have 3 to 63 lower-case letters, digits or single inner hyphens")
	case c.KMSKey != "" && !scopeName.MatchString(c.KMSKey):
		return errors.New("the KMS key must name an encryption scope, with 3 to 63 letters, digits or hyphens")
	case c.StorageClass != "" && tiers[strings.ToLower(c.StorageClass)] == "":
		return errors.New("the storage class must be Hot, Cool or Cold, from which a blob can be read at once")
	case c.WorkloadIdentity && strings.HasPrefix(c.Endpoint, "http://"):
		return errors.New("workload identity requires an https:// endpoint")
	}
	if _, err := c.accountURL(); err != nil {
		return err
	}
	return c.Options.Validate()
}

// accountURL has no slash at its end. Azure takes the account from the host name. An emulator, which is reached by an
// IP address or by a host name without a dot, takes it from the path.
func (c *Config) accountURL() (string, error) {
	u, err := c.EndpointOr("https://" + c.Account + ".blob.core.windows.net")
	if err != nil {
		return "", err
	}
	if _, err := netip.ParseAddr(u.Hostname()); err == nil || !strings.Contains(u.Hostname(), ".") {
		u.Path = "/" + c.Account
	}
	return u.String(), nil
}
