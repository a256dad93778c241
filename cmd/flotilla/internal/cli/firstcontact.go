package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/client"
)

const (
	// probeAfter is how long a command may go without an answer before --brokers are probed.
	probeAfter = 250 * time.Millisecond
	// probeEvery is the pause between probes. It is also how long a command waits before it says why.
	probeEvery = time.Second
	// diagnosesShown is the number of addresses that a message describes.
	diagnosesShown = 3
)

// firstContact explains why a command cannot reach its brokers. The client retries every failed connection, as scripts
// need while a broker starts. firstContact ends the command early only if no broker has ever answered, and probes prove
// a mistake for every address in --brokers.
type firstContact struct {
	app *App

	// found describes the last probes, and has an exit code if they ended the command. watch owns it until it returns.
	found diagnosis

	mu           sync.Mutex
	reached      map[string]bool      // by address
	failingSince map[string]time.Time // of advertised addresses that were never reached
	warned       bool
}

func newFirstContact(a *App) *firstContact {
	return &firstContact{app: a, reached: map[string]bool{}, failingSince: map[string]time.Time{}}
}

// option makes a client report the outcome of its calls.
func (c *firstContact) option() client.Option {
	unary := func(ctx context.Context, method string, req, resp any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
		opts ...grpc.CallOption) error {
		err := invoke(ctx, method, req, resp, cc, opts...)
		c.observe(cc, err)
		return err
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer,
		opts ...grpc.CallOption) (grpc.ClientStream, error) {
		s, err := open(ctx, desc, cc, method, opts...)
		c.observe(cc, err)
		return s, err
	}
	return client.WithDialOptions(grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream))
}

func (c *firstContact) observe(cc *grpc.ClientConn, err error) {
	addr := strings.TrimPrefix(cc.Target(), "passthrough:///")
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.reached[addr]:
	case err == nil || len(status.Convert(err).Details()) > 0: // only a broker's errors have details
		c.reached[addr] = true
	case status.Code(err) != codes.Unavailable || slices.Contains(c.app.Brokers, addr):
	case c.failingSince[addr].IsZero():
		c.failingSince[addr] = time.Now()
	case time.Since(c.failingSince[addr]) >= probeEvery:
		c.warn("cannot reach " + addr + ", which the cluster advertises: that broker is down, or needs another " +
			"--advertise-host")
	}
}

// warn says once why the command waits. With --output json, standard error is left to the final error. Held: mu.
func (c *firstContact) warn(text string) {
	if !c.warned && c.app.Output != OutputJSON {
		Printf(c.app.Stderr, "flotilla: waiting: %s\n", text)
	}
	c.warned = true
}

func (c *firstContact) answered() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.reached) > 0
}

// during runs f, and returns its error with the cause that the probes have found.
func (c *firstContact) during(f func() error) error {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { c.watch(ctx) })
	err := f()
	cancel()
	wg.Wait()
	switch {
	case c.found.exit != 0:
		return WithCode(c.found.exit, errors.New(c.found.text))
	case err == nil || c.answered():
		return err
	case c.found.text != "" && ExitCode(err) == ExitUnavailable:
		return WithCode(ExitUnavailable, errors.New(c.found.text))
	case status.Code(err) == codes.Unimplemented:
		return fmt.Errorf("%w; the broker is too old for this command, or %s", err, needsGRPCPort)
	}
	return err
}

// watch probes until a broker can be reached, a mistake is proven, or ctx ends.
func (c *firstContact) watch(ctx context.Context) {
	began := time.Now()
	for pause := probeAfter; ; pause = probeEvery {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		if c.answered() {
			return
		}
		d := c.probeAll(ctx)
		if d.exit != 0 {
			d = c.probeAll(ctx) // a broker may have started between two connections of the first probe
		}
		if ctx.Err() != nil || c.answered() {
			return
		}
		c.found = d
		switch {
		case d.text == "":
			return
		case d.exit != 0:
			if c.app.Cancel != nil {
				c.app.Cancel()
			}
			return
		case time.Since(began) >= probeEvery:
			c.mu.Lock()
			c.warn(d.text)
			c.mu.Unlock()
		}
	}
}

// probeAll returns one diagnosis for --brokers: none if any address works, and a mistake only if each has one.
func (c *firstContact) probeAll(ctx context.Context) diagnosis {
	all := make([]diagnosis, len(c.app.Brokers))
	var wg sync.WaitGroup
	for i, addr := range c.app.Brokers {
		wg.Go(func() { all[i] = c.app.probe(ctx, addr) })
	}
	wg.Wait()
	if len(all) == 0 || slices.Contains(all, diagnosis{}) {
		return diagnosis{}
	}
	d := all[0]
	if slices.ContainsFunc(all, func(d diagnosis) bool { return d.exit == 0 }) {
		slices.SortStableFunc(all, func(a, b diagnosis) int { return b.exit - a.exit }) // mistakes first
		var texts []string
		for _, d := range all[:min(len(all), diagnosesShown)] {
			texts = append(texts, d.text)
		}
		d = diagnosis{text: strings.Join(texts, "; ")}
	}
	if c.app.profileInUse != "" {
		d.text += " (profile " + c.app.profileInUse + ")"
	}
	return d
}
