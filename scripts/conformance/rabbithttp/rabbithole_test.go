// Package conformance runs the clients of RabbitMQ's management API against Flotilla. Run it with
// 'make conformance-rabbithttp', which builds and installs them.
package conformance

import (
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"

	rabbithole "github.com/michaelklishin/rabbit-hole/v3"
	"github.com/onsi/ginkgo/v2/types"

	"github.com/flotilla-log/flotilla/scripts/procs"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

var must = clienttest.Must

// The suite has these addresses built in. It reaches the first as localhost.
const amqpAddr, httpAddr = "127.0.0.1:5672", "127.0.0.1:15672"

// exclusion names cases of the suite that are not run. cases is a regular expression for their full names.
type exclusion struct{ cases, reason string }

var exclusions = []exclusion{
	{`/federation-(upstream|links)`, "Flotilla has no federation"},
	{`/shovels?/`, "Flotilla has no shovels"},
	{`PUT /api/parameters/.* creates the parameter`, "the parameter is a federation upstream"},
	{`GET /api/parameters when there are runtime parameters`, "the parameters are a federation upstream and a shovel"},
	{`non-privileged user, case 2`, "the suite needs an unsecured broker, which denies nothing"},
}

// TestRabbitHole runs the test suite of the Go client on which Terraform's provider and the Kubernetes topology
// operator are built. The suite is unmodified.
func TestRabbitHole(t *testing.T) {
	startOnDefaultPorts(t)
	provision(t)
	file := filepath.Join(t.TempDir(), "report.json")
	argv := []string{clienttest.Built("rabbithole.test"), "-ginkgo.no-color", "-ginkgo.seed=1",
		"-ginkgo.json-report=" + file}
	for _, e := range exclusions {
		argv = append(argv, "-ginkgo.skip="+e.cases)
	}
	cmd := clienttest.Command(t, argv...)
	cmd.Env = append(cmd.Env, "GOMEGA_DEFAULT_EVENTUALLY_TIMEOUT=10s")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	text, err := os.ReadFile(file)
	must(t, err)
	var reports []types.Report
	must(t, json.Unmarshal(text, &reports))
	count(t, reports[0].SpecReports.WithLeafNodeType(types.NodeTypeIt))
}

// count logs the outcomes of the cases. An exclusion must match a case.
func count(t *testing.T, cases types.SpecReports) {
	var passed, failed, excluded, skipped int
	used := map[exclusion]bool{}
	for _, c := range cases {
		i := slices.IndexFunc(exclusions,
			func(e exclusion) bool { return regexp.MustCompile(e.cases).MatchString(c.FullText()) })
		switch {
		case c.State == types.SpecStatePassed:
			passed++
		case c.Failed():
			failed++
			t.Errorf("failed: %s", c.FullText())
		case i >= 0:
			excluded++
			used[exclusions[i]] = true
			t.Logf("excluded: %s: %s", c.FullText(), exclusions[i].reason)
		default:
			skipped++
			t.Logf("skipped by the suite: %s: %s", c.FullText(), c.Failure.Message)
		}
	}
	t.Logf("%d passed, %d failed, %d excluded, %d skipped by the suite", passed, failed, excluded, skipped)
	if passed == 0 || len(used) != len(exclusions) {
		t.Errorf("%d cases passed, and %d of %d exclusions match a case", passed, len(used), len(exclusions))
	}
}

// startOnDefaultPorts starts one broker. It fails if another program has one of the ports, because the suite would
// delete that program's queues and policies.
func startOnDefaultPorts(t *testing.T) {
	for _, addr := range []string{amqpAddr, httpAddr, "[::1]:5672"} {
		l, err := net.Listen("tcp", addr)
		if errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("the suite needs %s: %v", addr, err)
		} else if err == nil { // the machine may lack IPv6
			must(t, l.Close())
		}
	}
	c, err := procs.New(clienttest.Built("flotilla"), 1, "--amqp-addr", amqpAddr, "--rabbitmq-http-addr", httpAddr)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.LogTail(0))
		}
		must(t, c.Close())
	})
	must(t, c.StartAll(t.Context()))
}

// provision creates what the suite's own script creates with rabbitmqctl.
func provision(t *testing.T) {
	c, err := rabbithole.NewClient("http://"+httpAddr, "guest", "guest")
	must(t, err)
	_, err = c.PutVhost("rabbit/hole", rabbithole.VhostSettings{})
	must(t, err)
	_, err = c.SetClusterName(rabbithole.ClusterName{Name: "rabbitmq@localhost"})
	must(t, err)
	for user, tag := range map[string]string{"guest": "administrator", "policymaker": "policymaker"} {
		_, err = c.PutUser(user, rabbithole.UserSettings{Password: user, Tags: rabbithole.UserTags{tag}})
		must(t, err)
		for _, vhost := range []string{"/", "rabbit/hole"} {
			_, err = c.UpdatePermissionsIn(vhost, user, rabbithole.Permissions{Configure: ".*", Write: ".*", Read: ".*"})
			must(t, err)
		}
	}
}
