package layering

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

const (
	module   = "github.com/flotilla-log/flotilla"
	internal = "broker/internal/"
)

// layer is a set of packages, which may import each other and the layers in imports.
//
// A pattern is a path within the module. A * stands for one folder, and /... for everything at and below a folder. A
// package belongs to the layer with the most specific pattern that covers it.
type layer struct {
	name     string
	packages []string
	imports  string
}

// features are the folders whose root is a contract, and whose subfolders implement it.
var features = []string{"clients", "keys", "load", "mirror", "mq", "mqtt", "offsetstopic", "pulsar", "readers",
	"recovery", "schemas", "storage", "streams", "tables", "tenancy"}

var layers = []layer{
	{"proto", []string{"proto/..."}, ""},
	{"client", []string{"client/..."}, "proto"},
	{"membership", []string{"membership/..."}, "proto"},
	{"raftlog", []string{"raftlog/..."}, "proto"},
	{"partition", []string{"partition/..."}, "proto raftlog"},

	{"base", []string{internal + "base/...", "broker/rate", "broker/wake", "broker/wire", "broker/kafka/layout"},
		"proto"},
	// Contracts are types, interfaces and the logic on top of them. They store nothing.
	{"contracts", slices.Concat([]string{"broker/api/...", "broker/input", "broker/properties"},
		within(internal, features...),
		within(internal, "ops/...", "catalog", "base/pool/...", "admin/queueadmin", "load/hotspots", "mq/importedhash",
			"mq/mqadmin", "mq/selector", "pulsar/stored", "pulsar/wire", "schemas/payloads", "streams/shard",
			"admin/routes", "admin/overview", "tables/settings", "tables/state", "base/memlimit",
			"pulsar/avro", "tenancy/tenantapi", "server/preauth", "server/readiness", "streamsgroup")), "proto base"},
	// The core is the broker without its features: metadata, replicas, records, groups, queues and security.
	{"core", append(within(internal, "health/...", "leaders", "migrate", "module/...", "peers/...", "replicated",
		"secrets"),
		"broker/*/...", "partition/stable/boltfile"), "proto membership raftlog partition base contracts"},
	// The server is what listeners share. Like them, it reaches stored data only through the contracts.
	{"server", within(internal, "server/...", "mq/jms", "pulsar/admin"), "proto base contracts"},
	{"implementations", append(subfolders(features), internal+"admin"),
		"proto membership raftlog partition base contracts core server"},
	{"listeners", []string{internal + "frontend/*/..."}, "proto base contracts server"},
	// The broker composes the parts. The packages named after protocols forward released names to the listeners.
	{"broker", append(within(internal, "frontend", "testkit/inspect"),
		"broker", "broker/console", "broker/grpcapi", "broker/grpcdoor", "broker/kafka", "broker/pubsub", "broker/sqs"),
		"proto membership raftlog partition base contracts core server implementations listeners"},

	{"commands", []string{"cmd/..."}, "proto client raftlog base contracts core broker"},
	{"tests", []string{"scripts/...", "broker/brokertest/...", "broker/kafka/kafkafuzz", internal + "testkit/...",
		"broker/calls/callstest", "partition/partitiontest", internal + "storage/objectstore/gcs/gcstest",
		internal + "storage/objectstore/azure/azuretest"},
		"proto client membership raftlog partition base contracts core server implementations listeners broker"},
}

// forbidden lists imports that the layers alone would allow.
var forbidden = []struct {
	of, imports []string
	reason      string
}{
	{[]string{"broker/acl", "broker/metadata", "broker/topics"},
		within(internal, "mq/...", "mqtt/...", "pulsar/...", "schemas/...", "streams/...", "keys/..."),
		"it learns of features through the module contract"},
	{[]string{"broker/api/..."}, []string{internal + "..."}, "the released interface has no internal types"},
	{[]string{"broker/group/...", "broker/txn", "broker/service"}, []string{"partition", "broker/metadata",
		"broker/replicas", "broker/route"}, "a state machine knows neither its replica nor the cluster"},
	{[]string{"raftlog/vfs/...", "partition/transport/...", "partition/stable/...", "partition/shim"},
		[]string{"raftlog", "partition"}, "it knows neither logs nor partitions"},
	{[]string{"scripts/..."}, []string{"broker", internal + "...", "partition/..."},
		"scripts test the broker from outside"},
}

func within(folder string, names ...string) []string {
	var paths []string
	for _, name := range names {
		paths = append(paths, folder+name)
	}
	return paths
}

func subfolders(features []string) []string {
	var patterns []string
	for _, name := range features {
		patterns = append(patterns, internal+name+"/*/...")
	}
	return patterns
}

// goPackage is what the test needs of `go list -json`.
type goPackage struct {
	ImportPath string
	Imports    []string
}

func TestImportsPointTheRightWay(t *testing.T) {
	packages := listPackages(t)
	if len(packages) < 5 {
		t.Fatalf("go list found %d packages only", len(packages))
	}
	for _, p := range packages {
		for _, problem := range check(p) {
			t.Error(problem)
		}
	}
}

// TestRulesCanFail shows that the check finds what it is there for.
func TestRulesCanFail(t *testing.T) {
	const frontend = internal + "frontend"
	for _, c := range []struct {
		of, imports string
		bad         bool
	}{
		{"raftlog", "raftlog/vfs", false},
		{"raftlog/vfs", "raftlog", true},
		{"raftlog", "partition", true},
		{"client", "broker/api", true},
		{"client", "proto/flotilla/v1", false},
		{frontend + "/kafka", frontend + "/grpcapi", true},
		{frontend + "/mqtt", frontend + "/mqtt/packet", false},
		{frontend + "/new", internal + "server", false},
		{frontend + "/new", internal + "mqtt", false},
		{frontend + "/new", internal + "mqtt/sessions", true},
		{frontend + "/new", frontend + "/sqs", true},
		{frontend + "/new", "broker/sqs", true},
		{frontend + "/new", "broker/metadata", true},
		{frontend + "/new", "partition", true},
		{frontend + "/console", "raftlog", true},
		{internal + "server", frontend + "/kafka", true},
		{internal + "mqtt", internal + "mqtt/sessions", true},
		{internal + "base/pmap", "broker/api", true},
		{"broker/metrics", "broker/kafka", true},
		{"broker/metadata", internal + "mqtt", true},
		{"broker/queues", internal + "mq/dispatch", true},
		{"broker/group", "partition", true},
		{"partition", "broker/api", true},
		{"membership", "raftlog", true},
		{"membership", "proto/feature", false},
		{"broker", "client", true},
		{"broker", "broker/brokertest", true},
		{"cmd/flotilla", "client", false},
		{"surprise", "client", true},
		{internal + "surprise", "broker/api", true},
		{"raftlogs", "raftlog", true},
	} {
		p := goPackage{ImportPath: module + "/" + c.of, Imports: []string{"fmt", module + "/" + c.imports}}
		if problems := check(p); (len(problems) > 0) != c.bad {
			t.Errorf("%s importing %s: problems %v, want some: %t", c.of, c.imports, problems, c.bad)
		}
	}
}

func check(p goPackage) []string {
	from, _ := inModule(p.ImportPath)
	if layerOf(from) == nil {
		return []string{"no layer has package " + from + ": give it its place in scripts/layering"}
	}
	var problems []string
	for _, imported := range p.Imports {
		to, ours := inModule(imported)
		if !ours {
			continue
		}
		if reason := refusal(from, to); reason != "" {
			problems = append(problems, from+" must not import "+to+": "+reason)
		}
	}
	return problems
}

// refusal returns why one package must not import another, or "" if it may.
func refusal(from, to string) string {
	own, other := layerOf(from), layerOf(to)
	if other == nil {
		return "it is in no layer"
	}
	if own != other && !slices.Contains(strings.Fields(own.imports), other.name) {
		return "the layer " + own.name + " does not import " + other.name
	}
	if own.name == "listeners" && own == other && portOf(from) != portOf(to) {
		return "listeners do not import one another"
	}
	for _, rule := range forbidden {
		if coversAny(rule.of, from) && coversAny(rule.imports, to) {
			return rule.reason
		}
	}
	return ""
}

// portOf names the listener that a package belongs to. AMQP 0-9-1 and 1.0 share a port.
func portOf(listener string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(listener, internal+"frontend/"), "/")
	return strings.Replace(name, "amqp10", "amqp", 1)
}

// layerOf returns nil for a package that no pattern covers, so that a new folder gets its place by decision.
func layerOf(pkg string) *layer {
	var found *layer
	best := 0
	for i, l := range layers {
		for _, pattern := range l.packages {
			if pattern == "broker/*/..." && strings.HasPrefix(pkg, internal) {
				continue
			}
			length := len(strings.TrimSuffix(pattern, "/..."))
			if covers(pattern, pkg) && length > best {
				found, best = &layers[i], length
			}
		}
	}
	return found
}

func coversAny(patterns []string, pkg string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return covers(pattern, pkg) })
}

func inModule(importPath string) (string, bool) {
	return strings.CutPrefix(importPath, module+"/")
}

func covers(pattern, pkg string) bool {
	folder, all := strings.CutSuffix(pattern, "/...")
	parts, depth := strings.Split(pkg, "/"), strings.Count(folder, "/")+1
	if all && len(parts) > depth {
		parts = parts[:depth]
	}
	matches, _ := path.Match(folder, strings.Join(parts, "/")) // the patterns are well formed
	return matches
}

// listPackages lists the packages of the module without their tests, which may import more: a harness needs the layers
// above.
func listPackages(t *testing.T) []goPackage {
	t.Helper()
	dependOnSources(t)
	cmd := exec.Command("go", "list", "-e", "-json=ImportPath,Imports", "./...")
	cmd.Dir = "../.."
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, stderr.String())
	}
	var packages []goPackage
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p goPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return packages
		} else if err != nil {
			t.Fatal(err)
		}
		if p.ImportPath != module { // the root holds no code
			packages = append(packages, p)
		}
	}
}
