package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// side is one of two clusters that are compared.
type side struct {
	name    string
	cluster *procs.Cluster
	flags   []string  // of clients
	rates   []float64 // bytes/s
	cpu     []float64 // seconds of all brokers for each GB
}

// compareTLS produces to a cluster without protection and to one in which all connections use TLS, those between
// brokers too, and prints the ratio of their rates.
func compareTLS(ctx context.Context, o options, out io.Writer) (err error) {
	dir, err := os.MkdirTemp("", "flotilla-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	hosts := slices.Repeat([]string{"127.0.0.1"}, brokers)
	if out, err := exec.CommandContext(ctx, o.binary,
		append([]string{"certs", "cluster", "--dir", dir}, hosts...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("certificates: %w: %s", err, out)
	}
	protect := func(i int, argv []string) []string {
		return append(argv, "--tls-dir", filepath.Join(dir, "broker-"+strconv.Itoa(i+1)))
	}
	plain := &side{name: "plain"}
	secured := &side{name: "TLS", flags: []string{"--tls-dir", filepath.Join(dir, "client-admin")}}
	for s, wrap := range map[*side]func(int, []string) []string{plain: nil, secured: protect} {
		if s.cluster, err = procs.NewCluster(procs.Config{Binary: o.binary, Brokers: brokers, Wrap: wrap}); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.cluster.Close()) }()
		if err := s.cluster.StartAll(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	for range o.rounds {
		for _, s := range []*side{plain, secured} {
			if err := s.produce(ctx, o); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	for _, s := range []*side{plain, secured} {
		fmt.Fprintf(out, "%-5s  %4.0f MB/s, brokers use %.1f s/GB\n", s.name, median(s.rates)/1e6, median(s.cpu))
	}
	rates := ratios(secured.rates, plain.rates)
	fmt.Fprintf(out, "With TLS the rate is %.0f %% of that without (rounds: %.2f).\n", 100*median(rates), rates)
	return nil
}

func (s *side) produce(ctx context.Context, o options) error {
	args := s.flags
	if o.profiles != "" {
		args = append(args, "--cpuprofile", filepath.Join(o.profiles, s.name+"-client.prof"))
	}
	r, err := produce(ctx, o, s.cluster, args)
	s.rates, s.cpu = append(s.rates, r.BytesPerSecond), append(s.cpu, r.Brokers.CPUSecondsPerGB)
	return err
}
