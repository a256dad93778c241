package main

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// imageArchive returns an OCI image layout as a tar file. Several images become one multi-platform image.
func imageArchive(reference string, modified time.Time, images ...v1.Image) ([]byte, error) {
	tag, err := name.NewTag(reference)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "flotilla-image-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := writeLayout(dir, tag, images); err != nil {
		return nil, err
	}
	var entries []entry
	files := os.DirFS(dir)
	err = fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		if d.IsDir() {
			entries = append(entries, entry{name: path + "/", mode: 0o755})
			return nil
		}
		data, err := fs.ReadFile(files, path)
		entries = append(entries, entry{name: path, mode: 0o644, data: data})
		return err
	})
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = writeTar(&b, modified, entries)
	return b.Bytes(), err
}

func writeLayout(dir string, tag name.Tag, images []v1.Image) error {
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	// containerd looks an unqualified name up under the default registry's short name.
	full := tag.Name()
	if tag.RegistryStr() == name.DefaultRegistry {
		full = strings.TrimPrefix(full, "index.")
	}
	named := layout.WithAnnotations(map[string]string{
		"io.containerd.image.name": full, "org.opencontainers.image.ref.name": tag.TagStr(),
	})
	if len(images) == 1 {
		if err := path.AppendImage(images[0], named); err != nil {
			return err
		}
		return writeDockerManifest(path, full, images[0])
	}
	var platforms []mutate.IndexAddendum
	for _, image := range images {
		config, err := image.ConfigFile()
		if err != nil {
			return err
		}
		platforms = append(platforms,
			mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}})
	}
	return path.AppendIndex(mutate.AppendManifests(empty.Index, platforms...), named)
}

// writeDockerManifest adds the file that 'docker load' needs unless Docker uses containerd's image store.
func writeDockerManifest(path layout.Path, tag string, image v1.Image) error {
	m, err := image.Manifest()
	if err != nil {
		return err
	}
	const blobs = "blobs/sha256/"
	d := tarball.Descriptor{Config: blobs + m.Config.Digest.Hex, RepoTags: []string{tag}}
	for _, layer := range m.Layers {
		d.Layers = append(d.Layers, blobs+layer.Digest.Hex)
	}
	data, err := json.Marshal(tarball.Manifest{d})
	if err != nil {
		return err
	}
	return path.WriteFile("manifest.json", data, 0o644)
}
