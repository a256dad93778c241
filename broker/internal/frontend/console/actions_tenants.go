package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantapi"
)

const tenantGroup = "Tenants"

var (
	tenantField       = field{Name: "tenant", Label: "Tenant", Kind: "text"}
	tenantLimitFields = []field{
		{Name: "partitions", Label: "Partitions", Kind: "number", Optional: true},
		{Name: "stored-bytes", Label: "Stored bytes", Kind: "text", Optional: true, Hint: "Such as 100GiB."},
		{Name: "connections", Label: "Connections", Kind: "number", Optional: true},
		{Name: "produce-bytes", Label: "Bytes written per second", Kind: "text", Optional: true},
		{Name: "fetch-bytes", Label: "Bytes read per second", Kind: "text", Optional: true},
	}
)

var tenantActions = []action{
	{
		Name: "create-tenant", Group: tenantGroup, Title: "Create a tenant", Button: "Create",
		Does: "tenant create", plan: planCreateTenant, run: runCreateTenant,
		About: "A tenant has its own topics, queues, groups, users and ACLs. An empty limit means no limit.",
		Fields: slices.Concat([]field{tenantField,
			{Name: "admin", Label: "Administrator", Kind: "text", Optional: true, Hint: "Logs in as USER@TENANT."},
			{Name: "password", Label: "Administrator's password", Kind: "secret", Optional: true, With: "admin",
				Hint: "Empty: the administrator logs in with a certificate or a token."},
			{Name: "password-again", Label: "Repeat the password", Kind: "secret", Optional: true, With: "admin"},
		}, tenantLimitFields),
	},
	{
		Name: "alter-tenant", Group: tenantGroup, Title: "Change a tenant's limits", Button: "Apply changes",
		Does: "tenant alter", plan: planAlterTenant, run: runAlterTenant,
		About:  "An empty limit keeps its value, and 0 removes it. A lower limit deletes no data and closes no connection.",
		Fields: slices.Concat([]field{tenantField}, tenantLimitFields),
	},
	{
		Name: "delete-tenant", Group: tenantGroup, Title: "Delete a tenant", Button: "Delete tenant", Danger: true,
		Does: "tenant delete", plan: planDeleteTenant, run: runDeleteTenant,
		About:  "Permanently deletes a tenant with its users and ACLs.",
		Fields: []field{tenantField, {Name: "force", Label: "Also delete its topics and queues", Kind: "check"}},
	},
}

func (f form) tenantLimits() (c tenancy.LimitChanges, flags []string, _ error) {
	// These are in the order of tenantLimitFields.
	limits := []**int64{&c.Partitions, &c.StoredBytes, &c.Connections, &c.ProduceBytesPerSecond, &c.FetchBytesPerSecond}
	for i, one := range tenantLimitFields {
		if f[one.Name] == "" {
			continue
		}
		if _, err := f.number(one.Name); err != nil && one.Kind == "number" {
			return c, nil, err
		}
		n, err := f.size(one.Name)
		if err != nil {
			return c, nil, err
		}
		*limits[i] = &n
		flags = append(flags, f.flags(one.Name)...)
	}
	return c, flags, nil
}

// limitChanges lists the limits that differ.
func limitChanges(now, then tenancy.Limits) table {
	t := table{Heads: []string{"Limit", "Now", "Then"}}
	add := func(name string, now, then int64, format func(int64) string) {
		text := func(n int64) string {
			if n == 0 {
				return "none"
			}
			return format(n)
		}
		if now != then {
			t.row(name, text(now), text(then))
		}
	}
	add("Partitions", now.Partitions, then.Partitions, countOf[int64])
	add("Stored bytes", now.StoredBytes, then.StoredBytes, bytesOf)
	add("Connections", now.Connections, then.Connections, countOf[int64])
	add("Bytes written per second", now.ProduceBytesPerSecond, then.ProduceBytesPerSecond, bytesOf)
	add("Bytes read per second", now.FetchBytesPerSecond, then.FetchBytesPerSecond, bytesOf)
	return t
}

// findTenant returns nil if there is no such tenant.
func findTenant(ctx context.Context, b Broker, name string) (*tenantapi.Status, error) {
	list, err := ops.Invoke(ctx, whole(b), tenantapi.OpListTenants, tenantapi.Admin.ListTenants, struct{}{})
	if i := slices.IndexFunc(list, func(t tenantapi.Status) bool { return t.Name == name }); i >= 0 {
		return &list[i], err
	}
	return nil, err
}

func existingTenant(ctx context.Context, b Broker, name string) (*tenantapi.Status, error) {
	t, err := findTenant(ctx, b, name)
	if t == nil && err == nil {
		err = api.Errorf(api.CodeInvalidRequest, "there is no tenant %q", name)
	}
	return t, err
}

func planCreateTenant(ctx context.Context, b Broker, f form) (plan, error) {
	name := f["tenant"]
	limits, flags, err := f.tenantLimits()
	if err != nil {
		return plan{}, err
	}
	if err := tenancy.CheckName(name); err != nil {
		return plan{}, err
	}
	existing, err := findTenant(ctx, b, name)
	if existing != nil {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "tenant %q exists", name)
	}
	p := plan{Text: "Creates tenant " + name + ".", table: limitChanges(tenancy.Limits{}, tenancy.Limits{}.With(limits)),
		Command: command(slices.Concat([]string{"tenant", "create", name}, f.flags("admin"), flags)...)}
	if f["admin"] != "" {
		p.Notes = []string{fmt.Sprintf("Its administrator logs in as %s@%s, and needs no ACLs there.", f["admin"], name)}
	}
	return p, err
}

func runCreateTenant(ctx context.Context, b Broker, f form) (string, error) {
	limits, _, err := f.tenantLimits()
	if err != nil {
		return "", err
	}
	req := tenancy.CreateRequest{Name: f["tenant"], Limits: tenancy.Limits{}.With(limits), Admin: f["admin"]}
	if req.Credentials, err = f.credentials(); err != nil {
		return "", err
	}
	_, err = ops.Invoke(ctx, whole(b), tenantapi.OpCreateTenant, tenantapi.Admin.CreateTenant, req)
	return "/tenants", err
}

func planAlterTenant(ctx context.Context, b Broker, f form) (plan, error) {
	limits, flags, err := f.tenantLimits()
	if err != nil {
		return plan{}, err
	}
	t, err := existingTenant(ctx, b, f["tenant"])
	if err != nil {
		return plan{}, err
	}
	changes := limitChanges(t.Limits, t.Limits.With(limits))
	return plan{Text: "Changes these limits of tenant " + t.Name + ".", table: changes, Nothing: len(changes.Rows) == 0,
		Command: command(append([]string{"tenant", "alter", t.Name}, flags...)...)}, nil
}

func runAlterTenant(ctx context.Context, b Broker, f form) (string, error) {
	limits, _, err := f.tenantLimits()
	if err != nil {
		return "", err
	}
	_, err = ops.Invoke(ctx, whole(b), tenantapi.OpAlterTenant, tenantapi.Admin.AlterTenant,
		tenancy.AlterRequest{Name: f["tenant"], Limits: limits})
	return "/tenants", err
}

func planDeleteTenant(ctx context.Context, b Broker, f form) (plan, error) {
	t, err := existingTenant(ctx, b, f["tenant"])
	if err != nil {
		return plan{}, err
	}
	data := plural(int(t.Usage.Partitions), "partition") + " with " + bytesOf(t.Usage.StoredBytes)
	p := plan{Text: "Deletes tenant " + t.Name + " permanently, with its users, ACLs and settings.", State: string(t.Key),
		Command: command(append([]string{"tenant", "delete", t.Name}, f.switches("force")...)...),
		Notes:   []string{"It has " + plural(int(t.Usage.Connections), "open connection") + "."}}
	if f.isChecked("force") {
		p.Notes = append(p.Notes, "Also deletes its topics and queues: "+data+".")
	} else {
		p.Notes = append(p.Notes, "The deletion is refused if it has topics or queues. It has "+data+".")
	}
	return p, nil
}

func runDeleteTenant(ctx context.Context, b Broker, f form) (string, error) {
	_, err := ops.Invoke(ctx, whole(b), tenantapi.OpDeleteTenant, tenantapi.Admin.DeleteTenant,
		tenancy.DeleteRequest{Name: f["tenant"], Force: f.isChecked("force")})
	return "/tenants", err
}
