package main

import (
	_ "embed"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// sourceVersion ends in -dev between releases.
//
//go:embed VERSION
var sourceVersion string

// version and commit may be set by the linker: -ldflags "-X main.version=0.1.0 -X main.commit=...".
var (
	version = ""
	commit  = ""
)

type versionInfo struct {
	Version  string `json:"version"`
	Commit   string `json:"commit,omitempty"`
	Time     string `json:"commitTime,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// buildVersion is the linker's version, or else that of the source.
func buildVersion() versionInfo {
	v := versionInfo{Version: version, Commit: commit, Go: runtime.Version(), Platform: runtime.GOOS + "/" +
		runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if ok {
		for _, s := range info.Settings {
			switch s.Key {
			case "vcs.revision":
				v.Commit = firstNonEmpty(v.Commit, s.Value)
			case "vcs.time":
				v.Time = s.Value
			case "vcs.modified":
				v.Modified = s.Value == "true"
			}
		}
	}
	v.Version = firstNonEmpty(v.Version, strings.TrimSpace(sourceVersion))
	return v
}

func firstNonEmpty(values ...string) string {
	for _, v := range values {
		if v != "" {
			return v
		}
	}
	return ""
}

func versionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  flotilla version\n  flotilla version -o json",
		Args:    cli.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return printVersion(a) },
	}
}

func printVersion(a *cli.App) error {
	v := buildVersion()
	return a.Emit(v, func(w io.Writer) {
		fmt.Fprintf(w, "flotilla %s", v.Version)
		if v.Commit != "" {
			fmt.Fprintf(w, " (%s)", v.Commit)
		}
		fmt.Fprintf(w, " %s %s\n", v.Go, v.Platform)
	})
}
