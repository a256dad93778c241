package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// The source requires TLS and SCRAM, and grants the mirror only the permissions that the manual lists.
func TestMirrorCommands(t *testing.T) {
	const password = "a-password-for-the-mirror"
	dir := t.TempDir()
	source, target := startDev(t, dir, "--secure"), startDev(t, t.TempDir())
	passwordFile := filepath.Join(dir, "password")
	if err := os.WriteFile(passwordFile, []byte(password+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	atSource, atTarget := " --config "+filepath.Join(dir, "clients", "flotilla.yaml"), " --brokers "+target.grpc
	run := func(succeeds bool, want, args string) string {
		t.Helper()
		got := runCLI(t, password+"\n", strings.Fields(args)...)
		if (got.code == cli.ExitOK) != succeeds || !strings.Contains(got.stdout+got.stderr, want) {
			t.Fatalf("%s: want %q: %+v", args, want, got)
		}
		return got.stdout
	}
	awaitStatus := func(want string) {
		t.Helper()
		for deadline := time.Now().Add(40 * time.Second); ; time.Sleep(50 * time.Millisecond) {
			got := run(true, "", "mirror status dr -o json"+atTarget)
			if strings.Contains(got, password) || time.Now().After(deadline) {
				t.Fatalf("want %q and no password: %s", want, got)
			}
			if strings.Contains(strings.ReplaceAll(got, `": `, `":`), want) {
				return
			}
		}
	}
	const createTopic, grant = "topic create orders --partitions 1", "acl add --principal User:mirror --operation "
	for _, args := range []string{createTopic, "produce orders", "user set mirror", grant + "read --topic orders",
		grant + "describe-configs --topic orders", grant + "describe --group *"} {
		run(true, "", args+atSource)
	}

	run(true, "", grant+"describe --topic clash"+atSource)
	for _, at := range []string{atSource, atTarget} {
		run(true, "", "topic create clash --partitions 1"+at)
	}

	run(false, "required", "mirror create dr"+atTarget)
	create := "mirror create dr --topics orders|clash --bandwidth 1MiB --source-user mirror --source " + source.kafka +
		atTarget
	run(false, "together", create)
	create += " --source-password-file " + passwordFile
	run(false, "--source-ca", create+" --source-ca "+os.DevNull)
	run(true, "created", create+" --source-ca "+filepath.Join(dir, "clients", "ca.crt"))
	awaitStatus(`"end":1`)
	awaitStatus(`"bytesPerSecond":1048576`)
	awaitStatus("already exists")
	run(true, `warning: dr: topic "clash" is not copied: it already exists`, "mirror status"+atTarget)
	run(false, "read-only", "produce orders"+atTarget)
	run(false, "promote", "mirror delete dr"+atTarget)

	run(true, "paused", "mirror pause dr"+atTarget)
	awaitStatus(`"state":"paused"`)
	run(true, "", "topic delete orders --yes"+atSource)
	run(true, "", createTopic+atSource)
	run(true, "resumed", "mirror resume dr"+atTarget)
	awaitStatus(`"state":"stopped"`)
	const reason = "orders/0: the source topic was deleted and recreated"
	for path, want := range map[string]string{
		"/": reason, "/metrics": `flotilla_mirror_stopped_partitions{mirror="dr",reason="` + reason,
	} {
		if !strings.Contains(pageOfAll(t, target, path), want) {
			t.Errorf("%s lacks %q", path, want)
		}
	}

	source.stop(t)
	run(true, "resumed", "mirror resume dr"+atTarget) // starts a sync at once
	const failing = `flotilla_mirror_sync_failing{mirror="dr"} 1`
	for deadline := time.Now().Add(40 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		if strings.Contains(pageOfAll(t, target, "/metrics"), failing) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the metrics lack %s", failing)
		}
	}
	run(false, "--yes", "mirror promote dr --force"+atTarget)
	run(true, "promoted", "mirror promote dr --force --yes"+atTarget)
	run(true, "", "produce orders"+atTarget)
	run(true, "deleted", "mirror delete dr"+atTarget)
	run(true, "[]", "mirror status -o json"+atTarget)
}

// pageOfAll joins what each broker serves at an HTTP path.
func pageOfAll(t *testing.T, d *devRun, path string) string {
	var all strings.Builder
	for addr := range strings.SplitSeq(d.console, ",") {
		resp, err := http.Get("http://" + addr + path)
		if err == nil {
			_, err = io.Copy(&all, resp.Body)
			_ = resp.Body.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return all.String()
}
