package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/clustercmd"
)

func TestBackupCommands(t *testing.T) {
	dir := t.TempDir()
	store := "--object-store=file://" + filepath.Join(dir, "objects")
	d := startDev(t, dir)
	run := func(succeeds bool, want, args string) string {
		t.Helper()
		got := runCLI(t, "first\n", append(strings.Fields(args), "--brokers", d.grpc)...)
		if (got.code == cli.ExitOK) != succeeds || !strings.Contains(got.stdout+got.stderr, want) {
			t.Fatalf("%s: want %q: %+v", args, want, got)
		}
		return got.stdout
	}
	run(true, "", "topic create orders")
	run(true, "", "produce orders")
	var first clustercmd.BackupJSON
	if err := json.Unmarshal([]byte(run(true, "", "backup create -o json")), &first); err != nil {
		t.Fatal(err)
	}
	run(true, "last backup "+cli.Since(first.TimeMs), "cluster status")
	run(true, first.ID, "backup list")
	run(true, "verified backup "+first.ID, "backup verify latest")
	run(false, "give its ID", "backup delete latest --yes")
	run(false, "--yes", "backup delete "+first.ID)
	run(true, "deleted", "backup delete --yes "+first.ID)
	run(true, "last backup -", "cluster status")
	run(true, "created", "backup create --full")
	run(false, "exists", "backup restore latest orders orders")
	run(true, "restored", "backup restore latest orders copy")
	run(true, "no backup, verification or restore is running", "backup status --wait")
	run(true, "first", "consume copy --from earliest --count 1")
	run(true, "retention is paused", "topic describe copy")
	run(true, "resumed", "backup resume-retention copy --yes")
	if out := run(true, "", "cluster status"); strings.Contains(out, "warning") {
		t.Error(out)
	}
	run(true, "owns", "cluster take-ownership --yes")
	d.stop(t)

	run(true, first.ClusterID, "backup list "+store)
	run(true, "verified", "backup verify latest "+store)
	d = startDev(t, t.TempDir(), store, "--restore-from", "latest")
	run(true, "first", "consume orders --from earliest --count 1")
	run(true, "retention is paused", "cluster status")
	d.stop(t)
	if err := os.RemoveAll(filepath.Join(dir, "objects", first.ClusterID)); err != nil {
		t.Fatal(err)
	}
	run(false, first.ClusterID+"/", "backup verify latest "+store)
}

func TestCredentialsFileNamedAuto(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "")
	for _, want := range []string{"workload identity", "must set aws_access_key_id"} {
		got := runCLI(t, "", "backup", "list", "--object-store", "s3://bucket", "--object-store-credentials", "auto",
			"--object-store-endpoint", "http://127.0.0.1:1")
		if !strings.Contains(got.stderr, want) {
			t.Errorf("want %q: %+v", want, got)
		}
		write(t, "auto", "no keys")
	}
}

func TestInvalidObjectStoreRevealsNoSecret(t *testing.T) {
	const endpoint = " --object-store-endpoint http://127.0.0.1:1"
	for args, want := range map[string]string{
		"s3://key:hunter2@bucket" + endpoint:                        "without credentials",
		"s3://key:hunter2/x@bucket" + endpoint:                      "without credentials",
		"s3://bucket?secret=hunter2" + endpoint:                     "without credentials",
		"s3://bucket/a/../b" + endpoint:                             "prefix",
		"s3://bucket" + endpoint:                                    "requires a credentials file",
		"s3://bucket --object-store-credentials hunter2" + endpoint: "no such file",
		"gs://bucket" + endpoint:                                    "requires a credentials file",
		"gs://bucket --object-store-region r" + endpoint:            "requires an s3://",
		"azblob://account/container?sig=hunter2" + endpoint:         "without credentials",
		"file:///directory --object-store-kms-key k":                "requires an s3://",
		"file://relative/path":                                      "file:///directory",
		"file:///directory" + endpoint:                              "requires an s3://",

		"s3://bucket --object-store-credentials f --object-store-endpoint http://k:hunter2@127.0.0.1:1": "endpoint must",
	} {
		got := runCLI(t, "", strings.Fields("backup list --object-store "+args)...)
		if got.code == cli.ExitOK || !strings.Contains(got.stderr, want) || strings.Contains(got.stderr, "hunter2") {
			t.Errorf("%s: %+v", args, got)
		}
	}
}
