//go:build !linux

package main

import (
	"errors"
	"io"
)

// The sweep needs Linux. These declarations let the other runs build without it.

type emulatedDisk = io.Closer

func serveVolumeIfChild() {}

func enterVolumeNamespace() error { return errors.ErrUnsupported }

func evictFiles(string) error { return errors.ErrUnsupported }

func (*cluster) mountVolumes() error { return errors.ErrUnsupported }

func (*cluster) limitVolumes() {}
