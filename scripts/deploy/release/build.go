package main

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

const allPlatforms = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64"

// release is a build in progress.
type release struct {
	source
	out, work string
	images    []v1.Image
	sums      map[string][sha256.Size]byte
}

func buildCommand(args []string) error {
	fs := flag.NewFlagSet("build", flag.ExitOnError)
	dir := fs.String("source", "../../..", "Git checkout to build")
	out := fs.String("out", "../../../dist", "output directory")
	version := fs.String("version", "", "version, such as 1.2.3; empty: that in cmd/flotilla/VERSION")
	list := fs.String("platforms", allPlatforms, "comma-separated platforms")
	_ = fs.Parse(args) // exits on error
	if fs.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", fs.Arg(0))
	}
	platforms, err := parsePlatforms(*list)
	if err != nil {
		return err
	}
	r := &release{out: *out, sums: map[string][sha256.Size]byte{}}
	if r.source, err = readSource(*dir, *version); err != nil {
		return err
	}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	if r.work, err = os.MkdirTemp("", "flotilla-release-"); err != nil {
		return err
	}
	defer os.RemoveAll(r.work)
	return r.build(platforms)
}

func parsePlatforms(list string) (platforms []platform, err error) {
	for _, name := range slices.Compact(slices.Sorted(strings.SplitSeq(list, ","))) {
		if !slices.Contains(strings.Split(allPlatforms, ","), name) {
			return nil, fmt.Errorf("unknown platform %q: choose from %s", name, allPlatforms)
		}
		system, arch, _ := strings.Cut(name, "/")
		platforms = append(platforms, platform{system, arch})
	}
	return platforms, nil
}

func (r *release) build(platforms []platform) error {
	common, err := r.commonFiles()
	if err != nil {
		return err
	}
	for _, p := range platforms {
		if err := r.buildPlatform(p, common); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
	}
	if len(r.images) > 1 {
		if err := r.saveImage("linux.oci.tar", r.images...); err != nil {
			return err
		}
	}
	var sums bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(r.sums)) {
		fmt.Fprintf(&sums, "%x  %s\n", r.sums[name], name)
	}
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), sums.Bytes(), 0o644)
}

// commonFiles returns the files that every archive and package contains.
func (r *release) commonFiles() (files []entry, err error) {
	for _, name := range []string{"LICENSE", "README.md", "CHANGELOG.md"} {
		data, err := os.ReadFile(filepath.Join(r.dir, name))
		if err != nil {
			return nil, err
		}
		files = append(files, entry{name: name, mode: 0o644, data: data})
	}
	native, err := r.compile(platform{runtime.GOOS, runtime.GOARCH}, r.work)
	if err != nil {
		return nil, err
	}
	for _, shell := range []string{"bash", "fish", "zsh"} {
		data, err := output(r.work, nil, native, "completion", shell)
		if err != nil {
			return nil, err
		}
		files = append(files, entry{name: "completions/flotilla." + shell, mode: 0o644, data: data})
	}
	pages, err := r.manPages(native)
	return append(files, pages...), err
}

func (r *release) buildPlatform(p platform, common []entry) error {
	path, err := r.compile(p, r.work)
	if err != nil {
		return err
	}
	binary, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	notices, err := r.notices(p)
	if err != nil {
		return err
	}
	bom, err := r.sbom(binary)
	if err != nil {
		return err
	}
	if err := r.save(p.String()+".cdx.json", bom); err != nil {
		return err
	}
	files := append([]entry{
		{name: "flotilla", mode: 0o755, data: binary}, {name: "THIRD_PARTY_NOTICES", mode: 0o644, data: notices},
	}, common...)
	if p.os == "linux" {
		return r.buildLinux(p, binary, files)
	}
	return r.saveArchive(p, files)
}

func (r *release) buildLinux(p platform, binary []byte, files []entry) error {
	for _, name := range []string{"flotilla.service", "flotilla.yaml"} {
		data, err := os.ReadFile(r.packageFile(name))
		if err != nil {
			return err
		}
		files = append(files, entry{name: name, mode: 0o644, data: data})
	}
	if err := r.saveArchive(p, files); err != nil {
		return err
	}
	if err := r.savePackages(p, files); err != nil {
		return err
	}
	image, err := newImage(binary, r.time, map[string]string{
		"org.opencontainers.image.version": r.version, "org.opencontainers.image.revision": r.commit,
	})
	if err != nil {
		return err
	}
	r.images = append(r.images, image)
	return r.saveImage(p.String()+".image.tar", image)
}

func (r *release) saveArchive(p platform, files []entry) error {
	files = slices.Clone(files)
	for i := range files {
		files[i].name = r.fileName(p.String()) + "/" + files[i].name
	}
	data, err := tarGzip(r.time, files)
	if err != nil {
		return err
	}
	return r.save(p.String()+".tar.gz", data)
}

func (r *release) saveImage(suffix string, images ...v1.Image) error {
	data, err := imageArchive("flotilla:"+strings.ReplaceAll(r.version, "+", "_"), r.time, images...)
	if err != nil {
		return err
	}
	return r.save(suffix, data)
}

func (r *release) fileName(suffix string) string { return "flotilla_" + r.version + "_" + suffix }

func (r *release) save(suffix string, data []byte) error {
	name := r.fileName(suffix)
	r.sums[name] = sha256.Sum256(data)
	fmt.Println(name)
	return os.WriteFile(filepath.Join(r.out, name), data, 0o644)
}
