package schemasmodule

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// tenantCopier copies the subjects of tenants. Those of the default tenant travel in a request of their own, which
// feature level 9 has too.
type tenantCopier struct{ *Module }

// tenantRequest asks for the subjects or schemas of one tenant.
type tenantRequest struct {
	Tenant tenancy.Key
	schemas.ExportRequest
}

func (tenantCopier) Name() string { return "tenant-schemas" }

func (c tenantCopier) Export(ctx context.Context, e module.Export) ([]byte, error) {
	var req tenantRequest
	if json.Unmarshal(e.Request, &req) != nil || !req.Tenant.Valid() {
		return nil, api.Errorf(api.CodeInvalidRequest, "invalid request for the schemas of a tenant")
	}
	if !e.IsSuperUser() {
		return nil, api.Errorf(api.CodeClusterNotAuthorized, "only a super user may copy the schemas of a tenant")
	}
	export, err := c.registry.ExportSchemas(tenancy.WithKey(ctx, req.Tenant), req.ExportRequest)
	if err != nil {
		return nil, err
	}
	return json.Marshal(export)
}

func (c tenantCopier) Follow(ctx context.Context, r module.Round) (failed error) {
	known, _ := r.Recall().(map[tenancy.Key]string)
	tokens := map[tenancy.Key]string{}
	defer r.Remember(tokens)
	tenants := c.host.Route.Metadata.Latest().Tenants
	for _, name := range slices.Sorted(maps.Keys(tenants)) {
		k := tenants[name].Key
		if !r.CopiesTenant(k) {
			continue
		}
		// An ID that means another schema here prevents every promotion without force, so a conflict fails the round.
		conflict := func(subject string, err error) {
			r.Lose("subject %q of tenant %q: %v", subject, name, err)
			failed = cmp.Or[error](failed, api.Errorf(api.CodePolicyViolation, "subject %q of tenant %q cannot be copied: %v",
				subject, name, err))
		}
		token, _, err := c.registry.Follow(tenancy.WithKey(ctx, k), r.Link().SourceClusterID, tenantSource{r, k},
			known[k], conflict)
		tokens[k] = token
		failed = cmp.Or(failed, err)
	}
	return failed
}

// tenantSource is the registry of one tenant at the source.
type tenantSource struct {
	round  module.Round
	tenant tenancy.Key
}

func (s tenantSource) ExportSchemas(ctx context.Context, req schemas.ExportRequest) (out schemas.Export, _ error) {
	data, err := json.Marshal(tenantRequest{s.tenant, req})
	if err == nil {
		data, err = s.round.Fetch(ctx, nil, data)
	}
	if err == nil {
		err = json.Unmarshal(data, &out)
	}
	return out, err
}
