package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// librdkafkaParts are those of librdkafka's tests that need a cluster and nothing else. src is a copy of its repository
// in which they are built.
func librdkafkaParts(src string) []part {
	must := maps.Clone(librdkafkaExpected)
	if os.Getenv("KAFKA_PATH") == "" {
		must["0052_msg_timestamps"], must["0077_compaction"] = kafkasTools, kafkasTools
	}
	return []part{{
		name: "librdkafka", timeout: 15 * time.Minute, must: must,
		cluster: procs.Config{Extra: []string{"--default-partitions", "4"}},
		program: func(ctx context.Context, dir, seeds, only string, verbose bool) (map[string]*result, error) {
			return runLibrdkafka(ctx, src, dir, seeds, only, verbose)
		},
	}}
}

// librdkafkaSkipped want users and certificates, cut their connections by themselves, or do not come to an end by
// themselves.
const librdkafkaSkipped = "0049 0068 0075 0076 0088 0097 0101 0107 0115 0119 0126 0135 0142 8000 8001"

const kafkasTools = "it calls Apache Kafka's command line tools"

var librdkafkaExpected = expected{
	"0081_admin":                       "it alters an unknown setting: sasl.kerberos.min.time.before.relogin",
	"0109_auto_create_topics":          kafkasTools + ", and wants permissions enforced in an open cluster",
	"0177_share_consumer_transactions": "its second half wants share.isolation.level=read_uncommitted",
}

func runLibrdkafka(
	ctx context.Context, src, dir, seeds, only string, verbose bool,
) (map[string]*result, error) {
	tests := filepath.Join(src, "tests")
	if _, err := os.Stat(filepath.Join(tests, "test-runner")); err != nil {
		return nil, fmt.Errorf("librdkafka's tests are not built there: %w", err)
	}
	conf, report := filepath.Join(dir, "test.conf"), filepath.Join(dir, "report.json")
	if err := os.WriteFile(conf, []byte("metadata.broker.list="+seeds+"\n"), 0o600); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "./test-runner", "-p4", "-L")
	cmd.Dir = tests
	cmd.Env = append(os.Environ(), "RDKAFKA_TEST_CONF="+conf, "TEST_REPORT="+report, "BROKERS="+seeds,
		"LD_LIBRARY_PATH=../src:../src-cpp", "TESTS_SKIP="+librdkafkaSkipped)
	if only != "" {
		cmd.Env = append(cmd.Env, "TESTS="+only, "TEST_KAFKA_VERSION=4.2.0")
	} else {
		// A run of all tests is a quick one. The older version leaves out the tests of share groups: they have
		// hardly any quick cases, and would pass without doing anything.
		cmd.Args, cmd.Env = append(cmd.Args, "-Q"), append(cmd.Env, "TEST_KAFKA_VERSION=4.0.0")
	}
	var printed bytes.Buffer
	cmd.Stdout = &printed
	if verbose {
		cmd.Stdout = io.MultiWriter(&printed, os.Stdout)
	}
	cmd.Stderr = cmd.Stdout
	_ = cmd.Run() // it fails if a test fails, and judge decides on that
	out := printed.Bytes()
	b, err := os.ReadFile(report)
	if err != nil {
		return nil, fmt.Errorf("librdkafka's tests left no report: %w: %s", err, out[max(0, len(out)-2000):])
	}
	return readLibrdkafka(b, string(out))
}

// readLibrdkafka reads the report of the tests.
func readLibrdkafka(report []byte, out string) (map[string]*result, error) {
	var r struct {
		Tests map[string]struct {
			State    string
			Duration float64 // seconds
		}
	}
	if err := json.Unmarshal(report, &r); err != nil {
		return nil, fmt.Errorf("the report of librdkafka's tests: %w", err)
	}
	results := map[string]*result{}
	for name, t := range r.Tests {
		action := map[string]string{"PASSED": "pass", "FAILED": "fail"}[t.State]
		if _, err := strconv.Atoi(name[:min(4, len(name))]); err != nil || action == "" {
			continue // the runner itself, and what was not asked for
		}
		fmt.Printf("%s %s (%.1fs)\n", action, name, t.Duration)
		results[name] = &result{action: action}
		for line := range strings.Lines(out) {
			if strings.Contains(line, name) {
				results[name].output = append(results[name].output, line)
			}
		}
	}
	return results, nil
}
