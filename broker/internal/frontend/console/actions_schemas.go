package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

var subjectField = field{Name: "subject", Label: "Subject", Kind: "exact",
	Hint: "A subject in another context begins with it, such as :.eu:orders-value."}

var schemaActions = []action{
	{
		Name: "register-schema", Group: "Schemas", Title: "Register a schema", Button: "Register", Post: true,
		Does: "schema register", plan: planRegisterSchema, run: runRegisterSchema,
		About: "Adds a version to a subject. The preview compares it with the latest one, and checks its compatibility.",
		Fields: []field{
			subjectField,
			{Name: "type", Label: "Type", Kind: "choice",
				Options: []option{{"avro", "Avro"}, {"protobuf", "Protobuf"}, {"json", "JSON Schema"}}},
			{Name: "schema", Label: "Schema", Kind: "text-block"},
			{Name: "references", Label: "References", Kind: "area", Optional: true,
				Hint: "NAME=SUBJECT:VERSION, one per line."},
			{Name: "normalize", Label: "Normalize the schema first", Kind: "check"},
		},
	},
	{
		Name: "set-compatibility", Group: "Schemas", Title: "Change compatibility", Button: "Apply changes",
		Does: "schema config", plan: planCompatibility, run: runCompatibility,
		About: "Sets the rule that new versions must meet. Existing versions are not checked again.",
		Fields: []field{
			{Name: "subject", Label: "Subject or context", Kind: "exact", Optional: true,
				Hint: "A context is written as :.eu:. Empty: the default for all subjects."},
			{Name: "compatibility", Label: "Compatibility", Kind: "choice", Options: compatibilityLevels},
		},
	},
	{
		Name: "delete-schema", Group: "Schemas", Title: "Delete a schema", Button: "Delete", Danger: true,
		Does: "schema delete", plan: planDeleteSchema, run: runDeleteSchema,
		About: "Soft-deletes a version or a whole subject. Records with its ID stay readable until a permanent deletion.",
		Fields: []field{subjectField,
			{Name: "version", Label: "Version", Kind: "number", Optional: true, Hint: "Empty: all versions."},
			{Name: "permanent", Label: "Permanently remove what is already soft-deleted", Kind: "check"}},
	},
}

var compatibilityLevels = optionsOf("backward", "backward_transitive", "forward", "forward_transitive", "full",
	"full_transitive", "none")

func subjectLink(subject string, version int32) string {
	return link("/subject", "name", subject, "version", version)
}

// schema returns the form's schema, and the flags for it.
func (f form) schema() (s schemas.Schema, flags []string, _ error) {
	s = schemas.Schema{Type: schemas.Type(strings.ToUpper(cmp.Or(f["type"], "avro"))), Text: f["schema"]}
	flags = slices.Concat(f.flags("type"), f.switches("normalize"))
	for line := range strings.Lines(f["references"]) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		ref, err := input.SchemaReference(line)
		if err != nil {
			return s, nil, api.Errorf(api.CodeInvalidRequest, "the reference %v", err)
		}
		s.References = append(s.References, schemas.Reference(ref))
		flags = append(flags, "--reference", line)
	}
	return s, flags, f.require("subject", "schema")
}

func isMissingSchema(err error) bool {
	code := schemas.CodeOf(err)
	return code == schemas.SubjectNotFound || code == schemas.VersionNotFound || code == schemas.SchemaNotFound
}

// subjectToChange returns the stored name of the form's subject, if the user has a permission on it.
func subjectToChange(ctx context.Context, b Broker, f form, op api.Operation) (string, error) {
	resolved, err := schemas.Resolve(ctx, whole(b), f["subject"])
	if err != nil {
		return "", err
	}
	return resolved.Subject, requirePermission(ctx, b, op, api.ResourceSubject, resolved.Subject)
}

func planRegisterSchema(ctx context.Context, b Broker, f form) (plan, error) {
	s, flags, err := f.schema()
	if err != nil {
		return plan{}, err
	}
	subject, err := subjectToChange(ctx, b, f, api.OpWrite)
	if err != nil {
		return plan{}, err
	}
	p := plan{Text: "Registers a new version of subject " + subject + ".",
		Command: command(slices.Concat([]string{"schema", "register"}, flags, []string{"--", subject, "FILE"})...)}
	if requirePermission(ctx, b, api.OpRead, api.ResourceSubject, subject) != nil {
		p.Notes = []string{"You may not read the subject, so the preview has no comparison and no compatibility check."}
		return p, nil
	}
	return p.withSchemaChecks(ctx, schemas.Resolving(whole(b)),
		schemas.CheckRequest{Subject: f["subject"], Schema: s, Normalize: f.isChecked("normalize")})
}

// withSchemaChecks adds the comparison with the latest version, and the result of the compatibility check.
func (p plan) withSchemaChecks(ctx context.Context, r schemas.Registry, req schemas.CheckRequest) (plan, error) {
	latest, err := r.GetSchemaVersion(ctx, schemas.VersionRequest{Subject: req.Subject, Version: schemas.Latest})
	if err != nil && !isMissingSchema(err) {
		return p, err
	}
	reasons, err := r.CheckSchema(ctx, req)
	if err != nil && !isMissingSchema(err) {
		return p, err
	}
	p.Diff = compareSchemas(latest.Text, req.Text)
	if latest.Version == 0 {
		p.Notes = []string{"The subject has no version to be compatible with."}
		return p, nil
	}
	same, err := r.LookupSchema(ctx, schemas.LookupRequest{Subject: req.Subject, Schema: req.Schema,
		Normalize: req.Normalize})
	switch {
	case err == nil:
		p.Nothing, p.Notes = true, []string{fmt.Sprintf("Version %d has this schema.", same.Version)}
	case !isMissingSchema(err):
		return p, err
	case len(reasons) > 0:
		p.Refusal, p.Notes = "The schema is incompatible.", reasons
	default:
		p.Notes = []string{"The schema passes the compatibility check."}
	}
	if len(p.Diff.Lines) > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("Changes since version %d:", latest.Version))
	}
	return p, nil
}

func runRegisterSchema(ctx context.Context, b Broker, f form) (string, error) {
	s, _, err := f.schema()
	if err != nil {
		return "", err
	}
	v, err := schemas.Resolving(whole(b)).RegisterSchema(ctx,
		schemas.RegisterRequest{Subject: f["subject"], Schema: s, Normalize: f.isChecked("normalize")})
	return subjectLink(v.Subject, v.Version), err
}

func (f form) compatibility() (schemas.Level, error) {
	if !slices.ContainsFunc(compatibilityLevels, func(o option) bool { return o.Value == f["compatibility"] }) {
		return "", api.Errorf(api.CodeInvalidRequest, "there is no compatibility level %q", f["compatibility"])
	}
	return schemas.Level(strings.ToUpper(f["compatibility"])), nil
}

func planCompatibility(ctx context.Context, b Broker, f form) (plan, error) {
	level, err := f.compatibility()
	if err != nil {
		return plan{}, err
	}
	subject := f["subject"]
	now, err := schemas.Resolving(whole(b)).SchemaConfig(ctx, schemas.ConfigRequest{Subject: subject})
	if err != nil {
		return plan{}, err
	}
	scope, words := "subject "+subject, []string{"schema", "config", subject}
	switch {
	case subject == "":
		scope, words = "all subjects without a level of their own", words[:2]
	case subjectname.IsContext(subject):
		scope = "the subjects of context " + subject + " without a level of their own"
	}
	p := plan{Text: "Changes the compatibility of " + scope + ".", table: table{Heads: []string{"Now", "Then"}},
		Nothing: now.Own.Level == level, Command: command(append(words, f.flags("compatibility")...)...)}
	p.row(string(now.Effective.Level), string(level))
	return p, nil
}

func runCompatibility(ctx context.Context, b Broker, f form) (string, error) {
	level, err := f.compatibility()
	if err != nil {
		return "", err
	}
	_, err = schemas.Resolving(whole(b)).AlterSchemaConfig(ctx,
		schemas.AlterConfigRequest{Subject: f["subject"], Set: schemas.Config{Level: level}})
	return doneLink("set-compatibility", "subject", f["subject"], "compatibility", f["compatibility"]), err
}

// schemaDeletion takes no "latest", which could mean another version by the time of the confirmation.
func (f form) schemaDeletion() (schemas.DeleteRequest, error) {
	version, err := f.number("version")
	if err == nil && f["version"] != "" && version < 1 {
		err = api.Errorf(api.CodeInvalidRequest, "versions begin at 1")
	}
	return schemas.DeleteRequest{Subject: f["subject"], Version: version, Permanent: f.isChecked("permanent")},
		cmp.Or(f.require("subject"), err)
}

func planDeleteSchema(ctx context.Context, b Broker, f form) (plan, error) {
	req, err := f.schemaDeletion()
	if err != nil {
		return plan{}, err
	}
	subject, err := subjectToChange(ctx, b, f, api.OpDelete)
	if err != nil {
		return plan{}, err
	}
	versions, err := schemas.Client(whole(b)).ListSchemas(ctx,
		schemas.ListRequest{Subject: subject, Deleted: req.Permanent})
	if err != nil {
		return plan{}, err
	}
	versions = slices.DeleteFunc(versions,
		func(v schemas.Version) bool { return req.Version != 0 && v.Version != req.Version })
	if len(versions) == 0 {
		return plan{}, schemas.VersionNotFound.Errorf("subject %q has no version %d", subject, req.Version)
	}
	what := plural(len(versions), "version") + " of subject " + subject + "."
	p := plan{Text: "Soft-deletes " + what, table: table{Heads: []string{"Version", "Schema ID", "Registered"}},
		Command: command(slices.Concat([]string{"schema", "delete"}, f.flags("version"), f.switches("permanent"),
			[]string{"--", subject})...)}
	state := []string{subject}
	for _, v := range versions {
		p.row(strconv.Itoa(int(v.Version)), strconv.Itoa(int(v.ID)), timeOf(v.CreatedMs))
		state = append(state, fmt.Sprint(v.Version, v.ID))
		if req.Permanent && !v.Deleted {
			p.Refusal = "Only soft-deleted versions can be removed permanently."
		}
	}
	p.State = strings.Join(state, ",")
	if req.Permanent {
		p.Text = "Permanently removes " + what
		p.Notes = []string{"Records with these schema IDs cannot be decoded afterwards, unless another subject has them."}
	}
	return p, nil
}

func runDeleteSchema(ctx context.Context, b Broker, f form) (string, error) {
	req, err := f.schemaDeletion()
	if err != nil {
		return "", err
	}
	_, err = schemas.Resolving(whole(b)).DeleteSchemas(ctx, req)
	return "/schemas", err
}
