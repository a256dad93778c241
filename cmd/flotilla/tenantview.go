package main

import (
	"io"
	"strings"

	"github.com/flotilla-log/flotilla/client"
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
	return tenantJSON{Name: t.Name, Key: t.Key, CreatedMs: t.Created.UnixMilli(), Admins: orEmpty(t.Admins),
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
	rate := func(n int64) string { return knownBytes(n) + "/s" }
	return []any{
		of(known, t.Usage.Partitions, t.Limits.Partitions),
		of(knownBytes, t.Usage.StoredBytes, t.Limits.StoredBytes),
		of(known, t.Usage.Connections, t.Limits.Connections),
		of(rate, t.Usage.ProduceBytesPerSecond, t.Limits.ProduceBytesPerSecond),
		of(rate, t.Usage.FetchBytesPerSecond, t.Limits.FetchBytesPerSecond),
	}
}

func (a *app) emitTenant(t client.Tenant, err error) error {
	if err != nil {
		return err
	}
	return a.emit(tenantView(t), func(w io.Writer) {
		out, usage := newTable("Tenant:", t.Name), tenantUsage(t)
		out.row("Key:", t.Key)
		out.row("Created:", formatMillis(t.Created.UnixMilli()))
		out.row("Administrators:", dash(strings.Join(t.Admins, ", ")))
		for i, name := range []string{"Partitions:", "Stored:", "Connections:", "Produced:", "Fetched:"} {
			out.row(name, usage[i])
		}
		out.write(w)
	})
}

func (a *app) emitTenants(list []client.Tenant, err error) error {
	if err != nil {
		return err
	}
	views, out := []tenantJSON{}, newTable("TENANT", "PARTITIONS", "STORED", "CONNECTIONS", "PRODUCED", "FETCHED")
	for _, t := range list {
		views = append(views, tenantView(t))
		out.row(append([]any{t.Name}, tenantUsage(t)...)...)
	}
	return a.emit(views, out.write)
}
