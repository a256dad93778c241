package main

import "github.com/flotilla-log/flotilla/scripts/internal/volume"

type emulatedDisk = *volume.Volume

func serveVolumeIfChild() { volume.ServeIfChild() }

func enterVolumeNamespace() error { return volume.Enter() }

func evictFiles(dir string) error { return volume.Evict(dir) }

// mountVolumes gives each broker a volume, which has no limits until limitVolumes.
func (c *cluster) mountVolumes() error {
	for _, i := range c.members {
		v, err := volume.New(c.procs.Dir(i), "ext4")
		if err != nil {
			return err
		}
		c.volumes = append(c.volumes, v)
	}
	return nil
}

func (c *cluster) limitVolumes() {
	for _, v := range c.volumes {
		v.Limit(volume.GP3)
	}
}
