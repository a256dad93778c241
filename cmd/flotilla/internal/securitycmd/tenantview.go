package securitycmd

import (
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type tenantJSON struct {
	Name      string              `json:"name"`
	Key       string              `json:"key"`
	CreatedMs int64               `json:"createdMs"`
	Admins    []string            `json:"admins"`
	Limits    tenantResourcesJSON `json:"limits"`
	Usage     tenantResourcesJSON `json:"usage"`
}

type tenantResourcesJSON struct {
	Partitions            int64 `json:"partitions"`
	StoredBytes           int64 `json:"storedBytes"`
	Connections           int64 `json:"connections"`
	ProduceBytesPerSecond int64 `json:"produceBytesPerSecond"`
	FetchBytesPerSecond   int64 `json:"fetchBytesPerSecond"`
}

func tenantView(t client.Tenant) tenantJSON {
	return tenantJSON{Name: t.Name, Key: t.Key, CreatedMs: t.Created.UnixMilli(), Admins: cli.OrEmpty(t.Admins),
		Limits: tenantResourcesJSON(t.Limits), Usage: tenantResourcesJSON(t.Usage)}
}

// tenantUsage formats each resource as "3 of 10", or as "3" if it has no limit.
func tenantUsage(t client.Tenant) []any {
	of := func(format func(int64) string, used, limit int64) string {
		if limit == 0 {
			return format(used)
		}
		return format(used) + " of " + format(limit)
	}
	rate := func(n int64) string { return cli.KnownBytes(n) + "/s" }
	return []any{
		of(cli.Known, t.Usage.Partitions, t.Limits.Partitions),
		of(cli.KnownBytes, t.Usage.StoredBytes, t.Limits.StoredBytes),
		of(cli.Known, t.Usage.Connections, t.Limits.Connections),
		of(rate, t.Usage.ProduceBytesPerSecond, t.Limits.ProduceBytesPerSecond),
		of(rate, t.Usage.FetchBytesPerSecond, t.Limits.FetchBytesPerSecond),
	}
}

// tenantValues returns what 'tenant alter' can change, by flag. It leaves out the limits that are not set.
func tenantValues(t client.Tenant) map[string]string {
	values := map[string]string{}
	if len(t.Admins) > 0 {
		values["administrators"] = strings.Join(t.Admins, ", ")
	}
	add := func(flag string, limit int64, format func(int64) string) {
		if limit != 0 {
			values[flag] = format(limit)
		}
	}
	add("partitions", t.Limits.Partitions, cli.Known)
	add("stored-bytes", t.Limits.StoredBytes, cli.CompactIEC)
	add("connections", t.Limits.Connections, cli.Known)
	add("produce-bytes", t.Limits.ProduceBytesPerSecond, cli.CompactIEC)
	add("fetch-bytes", t.Limits.FetchBytesPerSecond, cli.CompactIEC)
	return values
}

func writeCreatedTenant(w io.Writer, t client.Tenant) {
	cli.Printf(w, "created tenant %s\n", t.Name)
	values := tenantValues(t)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		cli.Printf(w, "  %s: %s\n", name, values[name])
	}
}

func emitTenant(a *cli.App, t client.Tenant, err error) error {
	if err != nil {
		return err
	}
	return a.Emit(tenantView(t), func(w io.Writer) {
		out, usage := cli.NewTable("Tenant:", t.Name), tenantUsage(t)
		out.Row("Key:", t.Key)
		out.Row("Created:", cli.FormatMillis(t.Created.UnixMilli()))
		out.Row("Administrators:", cli.Dash(strings.Join(t.Admins, ", ")))
		for i, name := range []string{"Partitions:", "Stored:", "Connections:", "Produced:", "Fetched:"} {
			out.Row(name, usage[i])
		}
		out.Write(w)
	})
}

func emitTenants(a *cli.App, list []client.Tenant, err error) error {
	if err != nil {
		return err
	}
	views, out := []tenantJSON{}, cli.NewTable("TENANT", "PARTITIONS", "STORED", "CONNECTIONS", "PRODUCED", "FETCHED")
	for _, t := range list {
		views = append(views, tenantView(t))
		out.Row(append([]any{t.Name}, tenantUsage(t)...)...)
	}
	return a.Emit(views, out.Write)
}
