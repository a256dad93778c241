package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	rpmutils "github.com/sassoftware/go-rpmutils"
)

func needDpkg(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip(err)
	}
}

// packageVersions returns the versions of a format's packages in the order in which they must upgrade: those of commit
// 2877282c without and with its tag, two commits of the version in the source, and its candidate and release.
func packageVersions(t *testing.T, format string) []string {
	text, err := os.ReadFile("../../../cmd/flotilla/VERSION")
	check(t, err)
	next := strings.TrimSuffix(strings.TrimSpace(string(text)), "-dev")
	dir := checkout(t)
	shell(t, dir, "echo "+next+"-dev >cmd/flotilla/VERSION")
	var names []string
	for day, commit := range []string{"ffffffff", "00000000"} { // the time decides, not the commit
		s := source{dir: dir, commit: commit, time: time.Date(2027, 1, 3+day, 0, 0, 0, 0, time.UTC)}
		name, err := s.describe(true)
		check(t, err)
		names = append(names, name)
	}
	versions := []string{"0.0.0+20270102160851.2877282c", "0.7.0"}
	for _, name := range append(names, next+"-rc.1", next) {
		r := &release{source: source{version: name}}
		versions = append(versions, r.packageInfo(format, platform{"linux", "amd64"}, nil).Version)
	}
	return versions
}

func TestPackagesUpgrade(t *testing.T) {
	for format, before := range map[string]func(t *testing.T, a, b string) bool{
		"deb": func(t *testing.T, a, b string) bool {
			needDpkg(t)
			return exec.Command("dpkg", "--compare-versions", a+"-1", "lt", b+"-1").Run() == nil
		},
		"rpm": func(_ *testing.T, a, b string) bool { return rpmutils.Vercmp(a, b) < 0 },
	} {
		t.Run(format, func(t *testing.T) {
			versions := packageVersions(t, format)
			for i, older := range versions {
				for _, newer := range versions[i+1:] {
					if !before(t, older, newer) || before(t, newer, older) {
						t.Errorf("%s does not upgrade to %s", older, newer)
					}
				}
			}
		})
	}
}

func TestPackagesHaveManPages(t *testing.T) {
	needDpkg(t)
	out := t.TempDir()
	check(t, run([]string{"build", "-source", checkout(t), "-out", out, "-version", "1.2.3",
		"-platforms", "linux/" + runtime.GOARCH}))
	const page = "/usr/share/man/man1/flotilla.1.gz"
	committed := fmt.Sprint(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Unix())
	if got := shell(t, out, "dpkg --extract *.deb root; gzip -dc root"+page); got != committed {
		t.Errorf("the deb's page is %q, want %q", got, committed)
	}

	file, err := os.Open(filepath.Join(out, "flotilla_1.2.3_linux_"+runtime.GOARCH+".rpm"))
	check(t, err)
	defer file.Close()
	header, err := rpmutils.ReadHeader(file)
	check(t, err)
	files, err := header.GetFiles()
	check(t, err)
	if !slices.ContainsFunc(files, func(f rpmutils.FileInfo) bool { return f.Name() == page }) {
		t.Errorf("the rpm lacks %s", page)
	}
}
