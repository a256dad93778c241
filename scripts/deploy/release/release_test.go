package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	out, err := output(dir, []string{"GIT_CONFIG_GLOBAL=/dev/null", "GIT_COMMITTER_DATE=2026-01-02T03:04:05Z"},
		"sh", "-ec", script)
	check(t, err)
	return string(out)
}

// program stands in for the binary. Its man page is the time that it was given.
const program = `package main
import "os"
func main() {
	if os.Args[1] == "man-pages" {
		os.WriteFile(os.Args[2]+"/flotilla.1", []byte(os.Getenv("SOURCE_DATE_EPOCH")), 0o600)
	}
}`

// checkout returns a repository with the real packaging files and a program that compiles quickly.
func checkout(t *testing.T) string {
	t.Setenv("SOURCE_DATE_EPOCH", "")
	dir := t.TempDir()
	check(t, os.CopyFS(filepath.Join(dir, "scripts/deploy/release/package"), os.DirFS("package")))
	shell(t, dir, `mkdir -p cmd/flotilla
		echo '`+program+`' >cmd/flotilla/main.go
		echo 1.2.0-dev >cmd/flotilla/VERSION
		printf 'module example.com/m\ngo 1.27\n' >go.mod
		echo text | tee LICENSE README.md CHANGELOG.md
		git init && git add . && git -c user.name=t -c user.email=t@example.com commit -m first`)
	return dir
}

func TestReleaseIsReproducible(t *testing.T) {
	first, second := checkout(t), t.TempDir()
	shell(t, second, fmt.Sprintf("umask 077; git clone %q .; git ls-files | xargs touch -t 200001010000", first))
	var out string
	var sums []string
	for _, dir := range []string{first, second} {
		out = t.TempDir()
		check(t, run([]string{"build", "-source", dir, "-out", out, "-version", "v1.2.3",
			"-platforms", "linux/amd64,linux/arm64"}))
		sums = append(sums, shell(t, out, "cat SHA256SUMS"))
		t.Setenv("GOAMD64", "v2")
	}
	if sums[0] != sums[1] || strings.Count(sums[0], "\n") != 11 {
		t.Errorf("first build:\n%s\nsecond build:\n%s", sums[0], sums[1])
	}

	shell(t, out, "tar -xf flotilla_1.2.3_linux.oci.tar")
	index, err := layout.ImageIndexFromPath(out)
	check(t, err)
	check(t, validate.Index(index))
	image, err := tarball.ImageFromPath(filepath.Join(out, "flotilla_1.2.3_linux_arm64.image.tar"), nil)
	check(t, err)
	if config, err := image.ConfigFile(); err != nil || config.Architecture != "arm64" {
		t.Errorf("%+v, %v", config, err)
	}
}

func TestVersion(t *testing.T) {
	dir := checkout(t)
	for _, c := range []struct{ step, want string }{
		{"true", `^1\.2\.0-dev\+20260102030405\.\w{8}$`},
		{"echo 1.2.0 >cmd/flotilla/VERSION; git -c user.name=t -c user.email=t@example.com commit -am next",
			`^1\.2\.0$`},
		{"echo >LICENSE", `^1\.2\.0\+20260102030405\.\w{8}\.dirty$`},
	} {
		shell(t, dir, c.step)
		if s, err := readSource(dir, ""); err != nil || !regexp.MustCompile(c.want).MatchString(s.version) {
			t.Errorf("after %s: %q, %v", c.step, s.version, err)
		}
	}
	if _, err := readSource(dir, "latest"); err == nil {
		t.Error("accepted a version that no package can have")
	}
}

func TestImageMatchesDockerfile(t *testing.T) {
	text, err := os.ReadFile("../../../Dockerfile")
	check(t, err)
	list := func(values ...string) string {
		b, _ := json.Marshal(values)
		return strings.ReplaceAll(string(b), ",", ", ")
	}
	c := imageConfig()
	h := c.Healthcheck
	for _, line := range []string{
		"USER " + c.User, "ENV " + strings.Join(c.Env, " "), "EXPOSE " + imagePorts, "STOPSIGNAL " + c.StopSignal,
		"ENTRYPOINT " + list(c.Entrypoint...), "CMD " + list(c.Cmd...),
		fmt.Sprintf("HEALTHCHECK --interval=%s --timeout=%s --start-period=%gh --retries=%d CMD %s",
			h.Interval, h.Timeout, h.StartPeriod.Hours(), h.Retries, list(h.Test[1:]...)),
	} {
		if !bytes.Contains(text, []byte("\n"+line+"\n")) {
			t.Errorf("the Dockerfile lacks %s", line)
		}
	}
}
