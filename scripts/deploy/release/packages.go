package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers the format
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm" // registers the format
)

const (
	docDir = "/usr/share/doc/flotilla/"
	// description follows the summary. Package managers do not wrap its lines.
	description = `A message broker and its CLI, for the clients of
Kafka, RabbitMQ, ActiveMQ, MQTT, Pulsar, SQS, Kinesis and Pub/Sub.`
)

// installPaths says where a format puts the files of the archive. The others, except for the man pages, go to docDir.
// The data directory belongs to no package, so no package manager removes it.
func installPaths(format string) map[string]string {
	paths := map[string]string{
		"flotilla":                  "/usr/bin/flotilla",
		"flotilla.yaml":             "/etc/flotilla.yaml",
		"flotilla.service":          "/usr/lib/systemd/system/flotilla.service",
		"completions/flotilla.bash": "/usr/share/bash-completion/completions/flotilla",
		"completions/flotilla.fish": "/usr/share/fish/vendor_completions.d/flotilla.fish",
		"completions/flotilla.zsh":  "/usr/share/zsh/site-functions/_flotilla",
	}
	if format == "deb" {
		paths["completions/flotilla.zsh"] = "/usr/share/zsh/vendor-completions/_flotilla"
		paths["LICENSE"] = docDir + "copyright"
	}
	return paths
}

func (s source) packageFile(name string) string {
	return filepath.Join(s.dir, "scripts", "deploy", "release", "package", name)
}

func (r *release) staged(e entry) string { return filepath.Join(r.work, filepath.Base(e.name)) }

func (r *release) savePackages(p platform, entries []entry) error {
	for _, e := range entries {
		if err := os.WriteFile(r.staged(e), e.data, 0o600); err != nil {
			return err
		}
	}
	for _, format := range []string{"deb", "rpm"} {
		packager, err := nfpm.Get(format)
		if err != nil {
			return err
		}
		var b bytes.Buffer
		if err := packager.Package(r.packageInfo(format, p, entries), &b); err != nil {
			return fmt.Errorf("%s: %w", format, err)
		}
		if err := r.save(p.String()+"."+format, b.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

func (r *release) packageInfo(format string, p platform, entries []entry) *nfpm.Info {
	info := &nfpm.Info{
		Name: "flotilla", Platform: p.os, Arch: p.arch, Release: "1", MTime: r.time,
		// Both formats sort a tilde before the final version.
		Version: strings.ReplaceAll(r.version, "-", "~"), VersionSchema: "none",
		Section: "net", Priority: "optional", License: license, DisableGlobbing: true,
		Maintainer:  cmp.Or(os.Getenv("MAINTAINER"), "Flotilla maintainers"),
		Description: summary + "\n" + description,
	}
	info.RPM.BuildHost = "localhost"
	info.Scripts = nfpm.Scripts{PostInstall: r.packageFile("postinstall"), PreRemove: r.packageFile("preremove"),
		PostRemove: r.packageFile("postremove")}
	add := func(from, to string, mode fs.FileMode) {
		c := &files.Content{Source: from, Destination: to, FileInfo: &files.ContentFileInfo{Mode: mode, MTime: r.time}}
		if mode.IsDir() {
			c.Type, c.FileInfo.Mode = files.TypeDir, mode.Perm()
		} else if strings.HasPrefix(to, "/etc/") {
			c.Type = files.TypeConfigNoReplace
		}
		info.Contents = append(info.Contents, c)
	}
	add("", docDir, fs.ModeDir|0o755)
	add("", "/etc/flotilla", fs.ModeDir|0o755)
	paths := installPaths(format)
	for _, e := range entries {
		to := cmp.Or(paths[e.name], docDir+e.name)
		if strings.HasPrefix(e.name, manDir) {
			to = "/usr/share/" + e.name
		}
		add(r.staged(e), to, fs.FileMode(e.mode))
	}
	info.Depends = []string{"/usr/sbin/useradd"}
	if format == "deb" {
		info.Depends = []string{"passwd"}
		add(r.packageFile("needrestart.conf"), "/etc/needrestart/conf.d/flotilla.conf", 0o644)
	}
	return nfpm.WithDefaults(info)
}
