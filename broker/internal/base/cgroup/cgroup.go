// Package cgroup finds the memory and CPU limits of this process in Linux control groups, versions 1 and 2.
package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// unlimited is below the number that version 1 reports for no limit, which depends on the page size.
const unlimited = 1 << 62

var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// MemoryLimit returns the lowest limit of the process's cgroup and its ancestors in bytes, or 0 if there is none. root
// is the root file system. With an error, the result covers the files that could be read.
func MemoryLimit(root fs.FS) (int64, error) {
	s := find(root)
	if s.lowest == unlimited {
		return 0, s.err
	}
	return s.lowest, s.err
}

func find(root fs.FS) *search {
	s := &search{root: root, lowest: unlimited}
	for i, dir := range s.directories("memory") {
		for _, name := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			file := path.Join(dir, name)
			s.lower(file, s.read(file))
		}
		// Version 1 also reports the limits of ancestors that the mount hides.
		file := path.Join(dir, "memory.stat")
		_, inherited, _ := strings.Cut(s.read(file), "hierarchical_memory_limit ")
		s.lower(file, inherited)
		if i == 0 {
			s.statistics = file
		}
	}
	return s
}

// directories returns those of the process's cgroup for a controller, and then those of its ancestors.
func (s *search) directories(controller string) (dirs []string) {
	group, v1 := groupOf(s.read("/proc/self/cgroup"), controller)
	for line := range strings.Lines(s.read("/proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ")
		mount, kind := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(kind) < 3 {
			continue
		}
		if v1 && kind[0] == "cgroup" && has(kind[2], controller) || !v1 && kind[0] == "cgroup2" {
			dirs = append(dirs, walk(unescape.Replace(mount[3]), unescape.Replace(mount[4]), group)...)
		}
	}
	return dirs
}

func has(list, controller string) bool { return slices.Contains(strings.Split(list, ","), controller) }

// groupOf parses /proc/self/cgroup. A controller that version 1 has is not available in version 2.
func groupOf(text, controller string) (group string, v1 bool) {
	for line := range strings.SplitSeq(text, "\n") {
		switch f := strings.SplitN(line, ":", 3); {
		case len(f) < 3:
		case has(f[1], controller):
			return f[2], true
		case f[0] == "0":
			group = f[2]
		}
	}
	return group, false
}

type search struct {
	root   fs.FS
	lowest int64
	err    error
	// statistics is the file memory.stat of the process's own cgroup.
	statistics string
}

// walk returns the directories of group and its ancestors in a mount that shows the cgroup top at mountPoint.
func walk(top, mountPoint, group string) (dirs []string) {
	below, ok := strings.CutPrefix(group+"/", strings.TrimSuffix(top, "/")+"/")
	if !ok || strings.HasPrefix(below, "../") {
		return nil
	}
	for dir := path.Clean("/" + below); dir != "/"; dir = path.Dir(dir) {
		dirs = append(dirs, path.Join(mountPoint, dir))
	}
	return append(dirs, mountPoint)
}

func (s *search) lower(file, text string) {
	text, _, _ = strings.Cut(text, "\n")
	if text == "" || text == "max" {
		return
	}
	if n, err := strconv.ParseUint(text, 10, 64); err != nil {
		s.err = fmt.Errorf("%s: %w", file, err)
	} else if n > 0 {
		s.lowest = int64(min(uint64(s.lowest), n))
	}
}

// read returns "" for a file that does not exist.
func (s *search) read(file string) string {
	b, err := fs.ReadFile(s.root, strings.TrimPrefix(file, "/"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.err = err
	}
	return string(b)
}
