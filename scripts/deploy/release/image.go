package main

import (
	"bytes"
	"debug/elf"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const (
	summary    = "A Raft-replicated distributed log"
	license    = "Apache-2.0"
	imageUser  = 65532
	imagePorts = "7070 7071 7072 7072/udp 9092 7073 7074 7075 7076 7080 7083 7090 7093 " +
		"7100 7101 7102 7103 7104 7105 7106 7107 7108 7109 7110 7128 7148"
)

// imageCommand wraps an existing binary in an image.
func imageCommand(args []string) error {
	fs := flag.NewFlagSet("image", flag.ExitOnError)
	path := fs.String("binary", "", "statically linked Linux binary")
	tag := fs.String("tag", "flotilla:local", "NAME:TAG of the image")
	out := fs.String("out", "", "archive to write, for 'docker load' or 'ctr images import'")
	_ = fs.Parse(args) // exits on error
	if *path == "" || *out == "" || fs.NArg() > 0 {
		return errors.New("usage: release image -binary FILE [-tag NAME:TAG] -out FILE.tar")
	}
	binary, err := os.ReadFile(*path)
	if err != nil {
		return err
	}
	created := time.Unix(0, 0).UTC()
	image, err := newImage(binary, created, nil)
	if err != nil {
		return fmt.Errorf("%s: %w", *path, err)
	}
	archive, err := imageArchive(*tag, created, image)
	if err != nil {
		return err
	}
	return os.WriteFile(*out, archive, 0o644)
}

// imageConfig must agree with the Dockerfile.
func imageConfig() v1.Config {
	ports := map[string]struct{}{}
	for _, port := range strings.Fields(imagePorts) {
		if !strings.Contains(port, "/") {
			port += "/tcp"
		}
		ports[port] = struct{}{}
	}
	return v1.Config{
		Entrypoint:   []string{"/flotilla"},
		Cmd:          []string{"container"},
		User:         fmt.Sprintf("%d:%d", imageUser, imageUser),
		Env:          []string{"FLOTILLA_BROKER_DATA_DIR=/var/lib/flotilla"},
		Volumes:      map[string]struct{}{"/var/lib/flotilla": {}},
		ExposedPorts: ports,
		StopSignal:   "SIGTERM",
		Healthcheck: &v1.HealthConfig{
			Test:     []string{"CMD", "/flotilla", "health", "--timeout", "4s"},
			Interval: 5 * time.Second, Timeout: 5 * time.Second, StartPeriod: 24 * time.Hour, Retries: 12,
		},
		Labels: map[string]string{
			"org.opencontainers.image.title":       "Flotilla",
			"org.opencontainers.image.description": summary,
			"org.opencontainers.image.licenses":    license,
		},
	}
}

func newImage(binary []byte, created time.Time, labels map[string]string) (v1.Image, error) {
	arch, err := staticArch(binary)
	if err != nil {
		return nil, err
	}
	files, err := tarGzip(created, []entry{
		{name: "flotilla", mode: 0o755, data: binary},
		{name: "var/", mode: 0o755},
		{name: "var/lib/", mode: 0o755},
		{name: "var/lib/flotilla/", mode: 0o755, owner: imageUser}, // a new volume inherits the owner
	})
	if err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	config := &v1.ConfigFile{OS: "linux", Architecture: arch, Created: v1.Time{Time: created},
		RootFS: v1.RootFS{Type: "layers"}, Config: imageConfig()}
	maps.Copy(config.Config.Labels, labels)
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	if base, err = mutate.ConfigFile(base, config); err != nil {
		return nil, err
	}
	return mutate.Append(base, mutate.Addendum{Layer: layer, History: v1.History{Created: config.Created}})
}

// staticArch returns the architecture of a binary that can run in an empty image.
func staticArch(binary []byte) (string, error) {
	f, err := elf.NewFile(bytes.NewReader(binary))
	if err != nil {
		return "", fmt.Errorf("not a Linux binary: %w", err)
	}
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			return "", errors.New("dynamically linked: build with CGO_ENABLED=0")
		}
	}
	switch f.Machine {
	case elf.EM_X86_64:
		return "amd64", nil
	case elf.EM_AARCH64:
		return "arm64", nil
	}
	return "", fmt.Errorf("unsupported architecture %s", f.Machine)
}
