package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/recordschemas"
	"github.com/flotilla-log/flotilla/broker/internal/tables/restcatalog"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablesmodule"
)

// DefaultIcebergNamespace is the namespace of the tables, unless IcebergConfig names another.
const DefaultIcebergNamespace = "flotilla"

// IcebergConfig says where the tables of topics are, and what a broker spends on them. All brokers of a cluster need
// the same catalog and namespace.
type IcebergConfig struct {
	// Catalog is the URL of a REST catalog. Empty: the built-in one, which takes none of the fields up to CAFile.
	Catalog string
	// Warehouse selects one of the catalog's warehouses.
	Warehouse string
	// Auth is none, token, oauth2, sigv4 or google. CredentialsFile has the token, CLIENT:SECRET, AWS keys or Google's
	// JSON, and may be replaced while the broker runs.
	Auth, CredentialsFile string
	// OAuth2URL defaults to the catalog's own token route, and Scope to "catalog".
	OAuth2URL, Scope string
	// Region and Service are for sigv4.
	Region, Service string
	// Project is for google, and is billed for the requests.
	Project string
	// CAFile has the certificate authorities of the catalog. Empty: those of the system.
	CAFile string

	// Namespace has the tables. Those of a tenant are in NAMESPACE_TENANT, with '_' for each '-' of the tenant's name.
	Namespace string
	// Cores is the CPU time for conversion and maintenance. 0: a quarter of the cores, and at least 0.5.
	Cores float64
	// MemoryBytes is their memory. 0: a sixteenth of Memory.LimitBytes, from 32 to 256 MiB.
	MemoryBytes int64
}

var icebergNamespace = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_-]{0,99}$`)

// Validate reads no files and sends no request.
func (c IcebergConfig) Validate() error {
	var err error
	switch {
	case c.Namespace != "" && !icebergNamespace.MatchString(c.Namespace):
		err = fmt.Errorf("the namespace is %.120q: use 1 to 100 letters, digits, '_' and '-', and no '-' at the start",
			c.Namespace)
	case math.IsNaN(c.Cores) || math.IsInf(c.Cores, 0) || c.Cores != 0 && c.Cores < 0.01:
		err = fmt.Errorf("tables may use %g cores: it must be at least 0.01, or 0 for the default", c.Cores)
	case c.MemoryBytes != 0 && c.MemoryBytes < memlimit.TablesMin:
		err = fmt.Errorf("tables may use %d bytes of memory: it must be at least %d MiB, or 0 for the default",
			c.MemoryBytes, memlimit.TablesMin>>20)
	case c.Catalog != "":
		err = c.external().Validate()
	case c != IcebergConfig{Namespace: c.Namespace, Cores: c.Cores, MemoryBytes: c.MemoryBytes}:
		err = errNoIcebergCatalog
	}
	if err != nil {
		return fmt.Errorf("%w: Iceberg: %w", ErrConfig, err)
	}
	return nil
}

var errNoIcebergCatalog = errors.New("a warehouse, authentication or CA file requires the URL of an external catalog")

func (c IcebergConfig) external() restcatalog.Config {
	return restcatalog.Config{URL: c.Catalog, Warehouse: c.Warehouse, Auth: c.Auth, CredentialsFile: c.CredentialsFile,
		OAuth2URL: c.OAuth2URL, Scope: c.Scope, Region: c.Region, Service: c.Service, CAFile: c.CAFile,
		Project: c.Project}
}

// openIcebergCatalog sends no request, so that a broker starts while the catalog is down.
func (b *Broker) openIcebergCatalog(context.Context) error {
	if b.cfg.Iceberg.Catalog == "" {
		return nil
	}
	cfg := b.cfg.Iceberg.external()
	cfg.LastValid = &b.catalogCredentials
	cfg.FallbackLocation = b.storeRoot() + "/" + warehouseFolder
	client, err := restcatalog.New(cfg)
	if err != nil {
		return fmt.Errorf("opening the Iceberg catalog: %w", err)
	}
	b.icebergCatalog, b.closers = client, append(b.closers, client.Close)
	return nil
}

// seamRoot is the URI of Seams.ObjectStore.
const seamRoot = "memory://store"

// warehouseFolder has the tables for which an external catalog knows no location. It is outside the cluster's prefix,
// because such a table can move to another cluster.
const warehouseFolder = "warehouse"

// storeRoot returns the URI by which query engines know the object store.
func (b *Broker) storeRoot() string {
	if b.cfg.Seams.ObjectStore != nil {
		return seamRoot
	}
	return b.cfg.ObjectStore.engineURI()
}

func (b *Broker) tablesConfig(registry recordschemas.Registry) tablesmodule.Config {
	c, seams := &b.cfg.Iceberg, &b.cfg.Seams
	storage := tablesmodule.Storage{Store: b.objects, Root: b.storeRoot(), Fence: b.fence}
	if seams.ObjectStore == nil && !strings.HasPrefix(storage.Root, "file:") {
		storage.OpenBucket = b.openOtherBucket
	}
	return tablesmodule.Config{Storage: storage, Registry: registry, Catalog: b.icebergCatalog, Namespace: c.Namespace,
		Cores: c.Cores, MemoryBytes: cmp.Or(c.MemoryBytes, b.plan().Tables, memlimit.TablesMax),
		OrphanAge: seams.TableOrphanAge, MaintainEvery: seams.TableMaintainEvery}
}

func (b *Broker) openOtherBucket(uri string) (objectstore.Store, func(), error) {
	other, err := b.cfg.ObjectStore.withBucket(uri)
	if err != nil {
		return nil, nil, err
	}
	return other.open(b.cfg.Memory.LimitBytes)
}

// azureEndpoint matches the host of an account's blob service in any of Azure's clouds. Its groups are the account, its
// DNS zone, if it has one, and the cloud's domain.
var azureEndpoint = regexp.MustCompile(`^([a-z0-9]+)(\.z[0-9]+)?(?:\.privatelink)?\.blob\.(.+)$`)

// azureSuffix ends the host name by which query engines know the account. An emulator or a custom domain names no
// cloud, and counts as the public one.
func (c ObjectStoreConfig) azureSuffix(account string) string {
	if u, err := url.Parse(strings.ToLower(c.Endpoint)); err == nil {
		if match := azureEndpoint.FindStringSubmatch(u.Hostname()); match != nil && match[1] == account {
			return match[2] + ".dfs." + match[3]
		}
	}
	return format.AzurePublicSuffix
}

// engineURI returns the URI by which query engines know a valid store, or "" if there is none. They do not decode
// escapes in paths, so it has none.
func (c ObjectStoreConfig) engineURI() string {
	u, err := url.Parse(c.URL)
	if err != nil || c.URL == "" {
		return ""
	}
	authority, prefix := u.Host, strings.Trim(u.Path, "/")
	switch u.Scheme {
	case "file":
		return "file://" + path.Clean(u.Path)
	case "azblob":
		container, rest, _ := strings.Cut(prefix, "/")
		u.Scheme, authority, prefix = "abfss", container+"@"+u.Host+c.azureSuffix(u.Host), rest
	}
	return strings.TrimSuffix(u.Scheme+"://"+authority+"/"+prefix, "/")
}

// withBucket returns the configuration of another bucket of the same service. uri is SCHEME://AUTHORITY, with the
// scheme of engineURI. On Azure, the account is part of the endpoint and the credentials, so it must be the same.
func (c ObjectStoreConfig) withBucket(uri string) (ObjectStoreConfig, error) {
	u, err := url.Parse(c.URL)
	if err != nil {
		return c, errors.New("the object store's URL is invalid")
	}
	_, authority, _ := strings.Cut(uri, "://")
	c.URL = u.Scheme + "://" + authority
	if u.Scheme == "azblob" {
		container, host, _ := strings.Cut(authority, "@")
		if account, _, _ := strings.Cut(host, "."); account != u.Host {
			return c, fmt.Errorf("it is not in the object store's account %s", u.Host)
		}
		c.URL = "azblob://" + u.Host + "/" + container
	}
	return c, c.Validate()
}
