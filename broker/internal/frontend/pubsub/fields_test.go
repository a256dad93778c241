package pubsub

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/reflect/protoreflect"
)

var (
	// refusedFields make a request fail, so nothing within them is ignored.
	refusedFields = []protoreflect.Name{"ingestion_data_source_settings", "message_transforms", "bigquery_config",
		"cloud_storage_config", "bigtable_config", "oidc_token", "compiled_proto_schema"}
	// ignoredByGoogle are the fields that only a server sets, and those that choose the default.
	ignoredByGoogle = []protoreflect.Name{"satisfies_pzs", "state", "message_id", "publish_time", "revision_create_time",
		"topic_message_retention_duration", "analytics_hub_subscription_info", "pubsub_wrapper"}
)

// Each field of a request must be read, or be named among the differences in the manual. The test looks for the name of
// the field's getter in the package, so it does not notice a field whose name another message has too.
func TestEveryFieldIsReadOrListed(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/pubsub.md")
	if err != nil {
		t.Fatal(err)
	}
	_, differences, _ := strings.Cut(string(page), "## Differences")
	differences, _, _ = strings.Cut(differences, "## Limits")
	selected := selectors(t)
	for _, f := range requestFields(pb.File_google_pubsub_v1_pubsub_proto, pb.File_google_pubsub_v1_schema_proto) {
		name := strings.ToLower(f.JSONName())
		ofOneof := strings.ToLower(string(f.Parent().Name())) + "_" + name
		if !selected["get"+name] && !selected[ofOneof] && !strings.Contains(differences, "`"+string(f.Name())+"`") {
			t.Errorf("%s is ignored, and the manual does not say so", f.FullName())
		}
	}
}

// requestFields returns the fields that a client can set, at any depth.
func requestFields(files ...protoreflect.FileDescriptor) (fields []protoreflect.FieldDescriptor) {
	seen := map[protoreflect.FullName]bool{}
	var visit func(protoreflect.MessageDescriptor)
	visit = func(m protoreflect.MessageDescriptor) {
		if m == nil || m.IsMapEntry() || m.ParentFile().Package() != "google.pubsub.v1" || seen[m.FullName()] {
			return
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			if !slices.Contains(refusedFields, f.Name()) && !slices.Contains(ignoredByGoogle, f.Name()) {
				fields = append(fields, f)
				visit(f.Message())
			}
		}
	}
	for _, file := range files {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				visit(methods.Get(j).Input())
			}
		}
	}
	return fields
}

// selectors returns the names that follow a dot in the package's code, in lower case.
func selectors(t *testing.T) map[string]bool {
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if s, ok := node.(*ast.SelectorExpr); ok {
				names[strings.ToLower(s.Sel.Name)] = true
			}
		}
	}
	return names
}
