package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// source identifies what is built. Its time replaces the clock in every file of the release.
type source struct {
	dir, version, commit string
	time                 time.Time
}

// validVersion is the subset of semantic versions that deb and rpm can both express.
var validVersion = regexp.MustCompile(`^\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?(\+[0-9A-Za-z.]+)?$`)

// readSource describes the checkout in dir. An empty version stands for the one in the source.
func readSource(dir, version string) (source, error) {
	s := source{dir: dir}
	head, err := s.git("log", "-1", "--no-show-signature", "--format=%H %ct")
	if err != nil {
		return s, err
	}
	commit, epoch, _ := strings.Cut(head, " ")
	if fixed := os.Getenv("SOURCE_DATE_EPOCH"); fixed != "" {
		epoch = fixed
	}
	seconds, err := strconv.ParseUint(epoch, 10, 32)
	if err != nil {
		return s, fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	s.commit, s.time = commit[:8], time.Unix(int64(seconds), 0).UTC()
	changes, err := s.git("status", "--porcelain")
	if err != nil {
		return s, err
	}
	if changes != "" {
		s.commit += ".dirty"
	}
	if version == "" {
		version, err = s.describe(changes == "")
	}
	if err != nil {
		return s, err
	}
	if s.version = strings.TrimPrefix(version, "v"); !validVersion.MatchString(s.version) {
		return s, fmt.Errorf("version %q: use the form 1.2.3 or 1.2.3-rc.1", version)
	}
	return s, nil
}

// describe returns the version in the source. Unless that is released, it adds the commit's time, by which package
// managers sort it after those of earlier commits.
func (s source) describe(clean bool) (string, error) {
	text, err := os.ReadFile(filepath.Join(s.dir, "cmd", "flotilla", "VERSION"))
	version := strings.TrimSpace(string(text))
	if !clean || strings.HasSuffix(version, "-dev") {
		version += "+" + s.time.Format("20060102150405") + "." + s.commit
	}
	return version, err
}

func (s source) git(args ...string) (string, error) {
	out, err := output(s.dir, nil, "git", args...)
	return strings.TrimSpace(string(out)), err
}
