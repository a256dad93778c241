package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const mainPackage = "./cmd/flotilla"

type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "_" + p.arch }

// output runs a program in dir, with env added to the environment.
func output(dir string, env []string, program string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w\n%s", program, strings.Join(args, " "), err, &stderr)
	}
	return out, nil
}

// goTool runs the go command. It overrides the variables that would make a binary depend on who builds it.
func (s source) goTool(p platform, args ...string) ([]byte, error) {
	return output(s.dir, []string{
		"GOOS=" + p.os, "GOARCH=" + p.arch, "CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false -mod=readonly",
		"GOAMD64=v1", "GOARM64=v8.0", "GOEXPERIMENT=", "GOFIPS140=off", "GOWORK=off",
	}, cmp.Or(os.Getenv("GO"), "go"), args...)
}

// compile builds the binary in dir and returns its path.
func (s source) compile(p platform, dir string) (string, error) {
	path := filepath.Join(dir, p.String())
	ldflags := fmt.Sprintf("-s -w -X main.version=%s -X main.commit=%s", s.version, s.commit)
	_, err := s.goTool(p, "build", "-ldflags", ldflags, "-o", path, mainPackage)
	return path, err
}

var licenseFile = regexp.MustCompile(`^(LICEN[CS]E|Licen[cs]e|COPYING|NOTICE)`)

// notices joins the license and notice files of the modules that are linked into the binary.
func (s source) notices(p platform) ([]byte, error) {
	list, err := s.goTool(p, "list", "-deps", "-f",
		"{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}", mainPackage)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	for _, line := range slices.Compact(slices.Sorted(strings.Lines(string(list)))) {
		module, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		files, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			if f.IsDir() || !licenseFile.MatchString(f.Name()) {
				continue
			}
			text, err := os.ReadFile(filepath.Join(dir, f.Name()))
			if err != nil {
				return nil, err
			}
			fmt.Fprintf(&b, "==== %s: %s\n\n%s\n", module, f.Name(), text)
		}
	}
	return b.Bytes(), nil
}
