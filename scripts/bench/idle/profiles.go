package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// heaps writes what each broker's memory and goroutines are made of, if that was asked for.
func heaps(ctx context.Context, o options, cluster *procs.Cluster) error {
	if o.profiles == "" {
		return nil
	}
	for i := range brokers {
		for _, what := range []string{"heap?gc=1", "goroutine"} {
			if err := profile(ctx, o, cluster, i, what); err != nil {
				return err
			}
		}
	}
	return nil
}

// profile fetches one of a broker's profiles into a file.
func profile(ctx context.Context, o options, cluster *procs.Cluster, i int, what string) error {
	name, _, _ := strings.Cut(what, "?")
	return cluster.Profile(ctx, i, what, filepath.Join(o.profiles, fmt.Sprintf("%s-%d.pprof", name, i+1)))
}
