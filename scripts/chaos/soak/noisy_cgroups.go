package main

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// cgroups has a memory cgroup for each broker of the noisy run. It is empty where the soak may not create them.
type cgroups []measure.Cgroup

func newCgroups(parent string) (all cgroups) {
	for range replicas {
		g, err := measure.NewCgroup(parent, noisyMemoryLimit)
		if err != nil {
			err = errors.Join(err, all.remove())
			fmt.Println("The brokers run without cgroups, so their resident memory is checked instead:", err)
			return nil
		}
		all = append(all, g)
	}
	fmt.Printf("Each broker runs in a cgroup of %d MiB.\n", noisyMemoryLimit/mebibyte)
	return all
}

func (all cgroups) wrap(broker int, argv []string) []string {
	if broker >= len(all) {
		return argv
	}
	return all[broker].Wrap(argv)
}

func (all cgroups) checkKills() (err error) {
	for i, g := range all {
		if g.Kills() > 0 {
			err = errors.Join(err, fmt.Errorf("the kernel has killed broker %d for lack of memory", i+1))
		}
	}
	return err
}

// remove must follow the end of the brokers.
func (all cgroups) remove() (err error) {
	for _, g := range all {
		err = errors.Join(err, g.Remove())
	}
	return err
}
