package layering

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/flotilla-log/flotilla"

// rule says what packages may import of this module. Patterns are paths within the module; one that ends in /... covers
// everything at and below its folder.
type rule struct {
	of  string
	may []string
}

// levels is the table of feature levels. Everybody may ask it, and it imports nothing.
const levels = "proto/feature"

// units parses times, durations and sizes. All packages may import it, and it imports nothing.
const units = "proto/units"

// formats has the schema formats. All packages may import it, and it imports only its own parts.
const formats = "proto/schema/..."

// gate is what every front end passes before it serves a client.
const gate = "broker/internal/server/readiness"

// operations has the table of operations and the chain of interceptors.
const operations = "broker/internal/ops"

// recovery contains panics. All packages of the broker may import it, and it imports nothing.
const recovery = "broker/internal/base/panics"

// catalog has the kinds of metadata objects. All packages of the broker may import it, and it imports only the API.
const catalog = "broker/internal/catalog"

// pmap is the persistent map. All packages of the broker may import it, and it imports nothing.
const pmap = "broker/internal/base/pmap"

// pools accounts for shared memory. All packages of the broker may import it.
const pools = "broker/internal/base/pool"

// patterns bounds the regular expressions of clients. All packages of the broker may import it.
const patterns = "broker/internal/base/regexlimit"

// shards has the tables of streams. All packages of the broker may import it.
const shards = "broker/internal/streams/shard"

// tenancy has the stored names of tenants. All packages of the broker may import it, and it imports only the API.
const tenancy = "broker/internal/tenancy"

// registry is the contract of the schema registry. All packages of the broker may import it.
const registry = "broker/internal/schemas"

// mq is the model of exchanges, queues and consumers. The packages below it implement it.
const mq = "broker/internal/mq"

// mqtt is the contract of MQTT. All packages of the broker may import it and its topic filters.
const mqtt = "broker/internal/mqtt"

// pulsar is the contract of Pulsar's subscriptions. All packages of the broker may import it.
const pulsar = "broker/internal/pulsar"

// listing pages through topics and subscriptions. All packages of the broker may import it.
const listing = "broker/internal/ops/listing"

// objectstore is the interface to the bucket, with its implementations.
const objectstore = "broker/internal/storage/objectstore"

// frontend is the folder of the front ends.
const frontend = "broker/internal/frontend"

// platform is all that a front end may import. It has neither another front end nor a storage package.
var platform = []string{
	frontend,
	frontend + "/delivery",
	frontend + "/grpcdoor",
	frontend + "/jms",
	frontend + "/sigv4",
	frontend + "/wsconn",
	mq + "/selector",
	"broker/internal/admin/queueadmin",
	"broker/internal/ops/anywhere",
	"broker/internal/streams",
	"broker/internal/load/hotspots",
	"broker/internal/keys",
	"broker/internal/storage",
	"broker/internal/mirror",
	"broker/internal/mq/mqadmin",
	pulsar + "/admin", pulsar + "/stored", pulsar + "/wire",
	"broker/internal/tenancy/tenantapi",
	registry + "/payloads",
	mq,
	gate,
	operations,
	"broker/internal/server/preauth",
	"broker/internal/base/memlimit",
	"broker/api/...",
	"proto/record/...",
}

// below is what the parts of api.Broker are made of.
var below = []string{"broker/api/...", "broker/calls", "broker/metadata", "broker/replicas", "broker/wake", "partition",
	"partition/wallclock", "proto/record/..."}

// rules are tried from the top; the first whose pattern covers a package applies to it. A package that no rule covers
// fails the test, so that a new folder gets its place by decision.
var rules = []rule{
	{of: levels},
	{of: units},
	{of: formats},
	{of: recovery},
	{of: pmap},
	{of: patterns},
	{of: pools + "/..."},
	{of: catalog, may: []string{"broker/api"}},
	{of: shards, may: []string{"broker/api", "proto/record"}},
	{of: "broker/internal/streams", may: []string{"broker/api", "broker/internal/ops/anywhere", "proto/record", operations,
		"broker/internal/base/memlimit"}},
	{of: "broker/internal/streams/reshard", may: slices.Concat(below, []string{"broker/route"})},
	{of: "broker/internal/load", may: []string{"broker/api"}},
	{of: "broker/internal/load/hotspots", may: []string{"broker/api", "proto/record", operations}},
	{of: "broker/internal/load/monitor", may: slices.Concat(below, []string{"broker/route", "broker/internal/load/..."})},
	{of: "broker/internal/load/growth", may: slices.Concat(below,
		[]string{"broker/route", "broker/internal/load/...", pulsar + "/admin"})},
	{of: "broker/internal/storage/reclaim", may: slices.Concat(below, []string{"broker/route"})},
	{of: tenancy, may: []string{"broker/api"}},
	{of: "broker/internal/tenancy/tenantstore", may: slices.Concat(below, []string{"broker/route", "broker/internal/admin", mq})},
	{of: listing, may: []string{"broker/api", operations}},
	{of: registry, may: []string{"broker/api", operations}},
	{of: pulsar, may: []string{"broker/api", "proto/record", operations}},
	{of: pulsar + "/wire", may: []string{"proto/record/..."}},
	{of: pulsar + "/stored", may: []string{"proto/record", pulsar + "/wire"}},
	{of: pulsar + "/cursor", may: []string{"broker/wire", "proto/record", "raftlog"}},
	{of: pulsar + "/dispatch", may: slices.Concat(below, []string{pulsar + "/cursor", "broker/queue", "broker/route",
		"broker/service"})},
	{of: mqtt, may: []string{"broker/api", "broker/wire", "proto/record", operations}},
	{of: mqtt + "/filter"},
	{of: mqtt + "/...", may: slices.Concat(below, []string{mqtt + "/...", "broker/internal/ops/anywhere", "broker/route",
		"broker/service", "broker/wire", "partition/rounds", "raftlog"})},
	{of: registry + "/payloads"},
	{of: registry + "/validate", may: slices.Concat(below, []string{registry + "/store", registry + "/payloads"})},
	{of: registry + "/store", may: slices.Concat(below, []string{"broker/route", "broker/service", "broker/wire",
		"partition/transport", "raftlog"})},
	{of: "broker/internal/tenancy/tenantapi"},
	{of: "broker/internal/tenancy/tenantlimit", may: slices.Concat(below, []string{"broker/route", "broker/metrics", operations,
		mq, "broker/internal/tenancy/tenantapi", "broker/internal/tenancy/tenantstore"})},
	{of: "proto/record/...", may: []string{"proto/record/..."}},
	{of: "proto/tlsio"},
	{of: "proto/yamltext"},
	{of: "proto/flotilla/...", may: []string{"proto/flotilla/..."}},

	// Harnesses of tests may import what the packages around them may, and ports.
	{of: "scripts/ports"},
	{of: "partition/partitiontest", may: []string{"partition/...", "raftlog/...", "proto/record/...", "scripts/ports"}},
	{of: "broker/brokertest", may: []string{"broker/...", "partition/...", "raftlog/...", "membership/...", "proto/...",
		"scripts/ports"}},

	// raftlog knows no topics: it stores Raft entries and, of their contents, record batches.
	{of: "raftlog/vfs/...", may: []string{"raftlog/vfs/..."}},
	{of: "raftlog/...", may: []string{"raftlog/...", "proto/record/..."}},

	// partition knows no brokers, only Raft server addresses; its transport and stable store know no partitions.
	{of: "partition/transport/...", may: []string{"partition/transport/...", "proto/record/crc", "proto/tlsio"}},
	{of: "partition/stable/boltfile", may: []string{"broker/metadata/boltfile"}}, // only forwards to its new place
	{of: "partition/stable/...", may: []string{"partition/stable/...", "partition/transport/...", "raftlog/vfs/..."}},
	// shim makes up for what hashicorp/raft lacks, for partitions and the metadata group alike.
	{of: "partition/shim/..."},
	{of: "partition/...", may: []string{"partition/...", "raftlog/...", "proto/record/..."}},

	// membership knows no Raft.
	{of: "membership/...", may: []string{"membership/..."}},

	// The broker's interface is plain Go types, and its front ends are adapters on that which never import one another.
	{of: "broker/api/...", may: []string{"broker/api/...", "proto/record/..."}},
	{of: "broker/internal/ops/anywhere", may: []string{"broker/api/...", "proto/record/..."}},
	{of: "broker/internal/admin/queueadmin", may: []string{"broker/api/...", "proto/record/..."}},
	{of: mq, may: []string{"broker/api/...", "proto/record/...", "proto/feature", mq + "/selector"}},
	{of: mq + "/...", may: slices.Concat(below, []string{mq + "/...", "broker/queue", "broker/queues", "broker/route",
		"broker/internal/base/linger", "broker/internal/base/memlimit",
		"broker/service", "broker/wire", "partition/transport", "raftlog"})},
	{of: pulsar + "/admin", may: platform},
	{of: "broker/internal/mq/mqadmin", may: []string{"broker/api", mq, operations, "broker/internal/mq/importedhash"}},
	{of: "broker/internal/mq/importedhash"},
	{of: objectstore + "/...", may: []string{objectstore + "/...", "raftlog/vfs"}},
	{of: "broker/brokertest/s3test", may: []string{objectstore, "scripts/ports"}},
	{of: "broker/internal/storage/ownership", may: []string{objectstore, "broker/api", "broker/metadata"}},
	{of: "broker/internal/tenancy/translate", may: slices.Concat(platform, []string{"broker/metadata"})},
	{of: gate, may: []string{"broker/api/..."}},
	{of: operations, may: []string{"broker/api/...", "proto/record/..."}},
	{of: frontend + "/mqtt", may: slices.Concat(platform, []string{frontend + "/mqtt/packet"})},
	{of: frontend + "/amqp", may: slices.Concat(platform, []string{frontend + "/amqp10/..."})}, // they share a port
	{of: frontend + "/amqp10", may: slices.Concat(platform, []string{frontend + "/amqp10/codec"})},
	{of: frontend + "/grpcapi/...", may: slices.Concat(platform, []string{"proto/..."})},
	{of: frontend + "/kafka/...", may: slices.Concat(platform, []string{"broker/kafka/layout"})},
	{of: frontend + "/openwire", may: slices.Concat(platform, []string{frontend + "/openwire/codec"})},
	{of: frontend + "/pulsar", may: slices.Concat(platform, []string{"broker/wake"})},
	{of: frontend, may: slices.Concat(platform, []string{"proto/tlsio"})},
	{of: frontend + "/...", may: platform},
	{of: "broker/internal/server/preauth"},
	{of: "broker/internal/storage"},
	{of: "broker/internal/base/memlimit"},
	{of: "broker/internal/frontend", may: []string{frontend + "/..."}},
	// Released names forward to the front ends.
	{of: "broker/console", may: []string{frontend + "/console", "broker/api"}},
	{of: "broker/grpcapi", may: []string{frontend + "/grpcapi", "broker/api"}},
	{of: "broker/grpcdoor", may: []string{frontend + "/grpcdoor", "broker/api"}},
	{of: "broker/kafka", may: []string{frontend + "/kafka", "broker/api"}},
	{of: "broker/pubsub", may: []string{frontend + "/pubsub", "broker/api"}},
	{of: "broker/sqs", may: []string{frontend + "/sqs", "broker/api"}},
	{of: "broker/kafka/...", may: []string{"broker/kafka/...", "broker/api/...", "proto/record/..."}},
	{of: "broker/metrics/...", may: []string{"broker/metrics/...", "broker/api/...", "proto/record/...", operations, mq,
		"broker/internal/mirror"}},
	{of: "broker/tracing/...", may: []string{"broker/tracing/...", "broker/api/...", "proto/record/...", operations}},
	// partition runs services without knowing them. They do not know it either, but for queue, which reads records.
	// What they share is raftlog's index type.
	{of: "broker/wire/...", may: nil},
	{of: "broker/wake/...", may: nil},
	{of: "broker/calls/...", may: []string{"broker/calls/...", "broker/api/...", "broker/wire", "partition/transport",
		"proto/record"}},
	{of: "broker/service/...", may: []string{"broker/service/...", "broker/api/...", "broker/wake", "broker/wire",
		"raftlog"}},
	// Replicas know the metadata, and of the broker only what their Config says.
	{of: "broker/internal/leaders", may: []string{"broker/api", "broker/metadata", "broker/wake"}},
	{of: "broker/internal/testkit/scalesim", may: []string{"broker/...", "partition/...", "raftlog/vfs", "membership", "client",
		"proto/...", "scripts/procs"}},
	{of: "broker/replicas/...", may: []string{
		"broker/internal/leaders",
		"broker/replicas/...", "broker/api/...", "broker/calls/...", "broker/descriptors", "broker/metadata",
		"broker/metrics", "broker/service", "broker/wake",
		"partition/...", "raftlog/...", "proto/record/...",
	}},
	// Parts of api.Broker are built on route, and do not know one another. All know what stands in below.
	{of: "broker/route/...", may: slices.Concat(below, []string{"partition/...", "raftlog"})},
	{of: "broker/coordinators/...", may: slices.Concat(below,
		[]string{"broker/route", "broker/service", "broker/group", "broker/txn"})},
	{of: "broker/internal/keys", may: []string{"broker/api", "proto/record", operations}},
	{of: "broker/internal/keys/keyservice", may: slices.Concat(below,
		[]string{"broker/internal/keys", "broker/internal/ops/anywhere", "broker/internal/base/memlimit", "broker/route"})},
	{of: "broker/internal/base/linger"},
	{of: "broker/records/...", may: slices.Concat(below, []string{"broker/internal/base/linger"},
		[]string{"broker/internal/ops/anywhere", "broker/internal/base/memlimit", "broker/route", "partition/transport"})},
	{of: "broker/topics/...", may: slices.Concat(below,
		[]string{"broker/route", "broker/coordinators", "broker/controller", "partition/rounds", mq})},
	{of: "broker/groups/...", may: slices.Concat(below, []string{"broker/internal/ops/anywhere"},
		[]string{"broker/route", "broker/coordinators", "broker/service", "broker/group", "broker/metrics"})},
	{of: "broker/transactions/...", may: slices.Concat(below,
		[]string{"broker/route", "broker/coordinators", "broker/service", "broker/group", "broker/txn"})},
	{of: "broker/queues/...", may: slices.Concat(below,
		[]string{"broker/route", "broker/service", "broker/queue", "broker/wire", "broker/internal/base/memlimit"})},
	{of: "broker/group/...", may: []string{"broker/group/...", "broker/service", "broker/api/...", "broker/wake",
		"broker/wire", "partition/wallclock", "raftlog", "proto/record/..."}},
	{of: "broker/metadata/...", may: []string{"broker/metadata/...", "broker/api/...", "broker/calls/...", "broker/wake",
		"partition/transport/...", "partition/shim/...", "raftlog/vfs/...", "proto/record/...", "membership/...",
		"partition/rounds",
		"broker/internal/mirror"}},
	// The simulation is client, brokers and checker in one process.
	{of: "broker/brokertest/sim/...", may: []string{"broker/...", "partition/...", "raftlog/...", "membership/...",
		"proto/...", "client/...", "scripts/chaos/history", "scripts/chaos/checker", "scripts/chaos/copying",
		"scripts/chaos/working", "scripts/chaos/aggregates"}},
	{of: "broker/...", may: []string{"broker/...", "partition/...", "raftlog/...", "membership/...", "proto/..."}},

	// The client knows the protocol and nothing of what is behind it.
	{of: "client/...", may: []string{"client/...", "proto/..."}},

	{of: "cmd/...", may: []string{"cmd/...", "broker/...", "client/...", "raftlog/...", "proto/..."}},
	// Chaos runs read and damage the files of stopped brokers.
	{of: "scripts/chaos/...", may: []string{"scripts/...", "client/...", "raftlog/...", "proto/..."}},
	{of: "scripts/bench/tiering", may: []string{"scripts/...", "client", "broker/brokertest/s3test"}},
	{of: "scripts/...", may: []string{"scripts/...", "client/...", "proto/..."}},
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
	for _, c := range []struct {
		of, imports string
		bad         bool
	}{
		{"raftlog", "raftlog/vfs", false},
		{"raftlog/vfs", "raftlog", true},
		{"raftlog", "partition", true},
		{"client", "broker/api", true},
		{"client", "proto/flotilla/v1", false},
		{"broker/grpcapi", "broker", true},
		{"broker/kafka", "broker/grpcapi", true},
		{frontend + "/kafka", frontend + "/grpcapi", true},
		{frontend + "/new", frontend, false},
		{frontend + "/new", frontend + "/sqs", true},
		{frontend + "/new", "broker/sqs", true},
		{frontend + "/new", "broker/metadata", true},
		{frontend + "/new", "partition", true},
		{frontend + "/console", "raftlog", true},
		{frontend, frontend + "/kafka", true},
		{"broker/metrics", "broker/kafka", true},
		{"broker/group", "partition", true},
		{"broker/queues", "broker/group", true},
		{"broker/groups", "broker/transactions", true},
		{"partition", "broker/api", true},
		{"membership", "proto/record", true},
		{"membership", "proto/feature", false},
		{"proto/feature", "proto/record", true},
		{"broker", "client", true},
		{"cmd/flotilla", "client", false},
		{"surprise", "client", true},
		{"raftlogs", "raftlog", true},
	} {
		p := goPackage{ImportPath: module + "/" + c.of, Imports: []string{"fmt", module + "/" + c.imports}}
		if problems := check(p); (len(problems) > 0) != c.bad {
			t.Errorf("%s importing %s: problems %v, want some: %t", c.of, c.imports, problems, c.bad)
		}
	}
}

func check(p goPackage) []string {
	path, _ := inModule(p.ImportPath)
	i := slices.IndexFunc(rules, func(r rule) bool { return covers(r.of, path) })
	if i < 0 {
		return []string{"no rule covers package " + p.ImportPath + ": give it its place in scripts/layering"}
	}
	var problems []string
	for _, imported := range p.Imports {
		to, ours := inModule(imported)
		if ours && to != levels && to != units && to != recovery && to != catalog && to != tenancy && to != registry &&
			!covers(formats, to) && to != listing && to != shards && to != pmap && to != pools && to != patterns &&
			to != pulsar && to != mqtt && to != mqtt+"/filter" &&
			!slices.ContainsFunc(rules[i].may, func(pattern string) bool { return covers(pattern, to) }) {
			problems = append(problems, path+" must not import "+to)
		}
	}
	return problems
}

func inModule(importPath string) (string, bool) {
	return strings.CutPrefix(importPath, module+"/")
}

func covers(pattern, path string) bool {
	folder, all := strings.CutSuffix(pattern, "/...")
	return path == folder || all && strings.HasPrefix(path, folder+"/")
}

// listPackages lists the packages of the module without their tests, which may import more: a harness needs the layers
// above.
func listPackages(t *testing.T) []goPackage {
	t.Helper()
	cmd := exec.Command("go", "list", "-e", "-json=ImportPath,Imports", module+"/...")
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
