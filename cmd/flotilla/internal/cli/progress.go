package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"
)

const (
	// redrawEvery is the shortest interval between two bars on a terminal.
	redrawEvery = 100 * time.Millisecond
	// plainLineEvery is the interval between the lines that replace the bar in a pipe or a file.
	plainLineEvery = 30 * time.Second
	// watchEvery is the pause between two polls of Watch.
	watchEvery = 500 * time.Millisecond
	// defaultColumns is the width of a terminal that does not tell its own.
	defaultColumns = 80
	clearLine      = "\r\x1b[K"
)

// Step says how far one phase of a command has come.
type Step struct {
	// Label names the phase, such as "uploading". A new label restarts the rate.
	Label string
	// Noun is what Done and Total count, in the singular. It is empty for bytes.
	Noun string
	// Total is 0 or less if it is not known.
	Done, Total int64
}

// Progress shows a bar on standard error if that is a terminal, an occasional plain line if it is not, and nothing with
// --output json. It draws only in Set, and never hides the cursor, so a killed process leaves a usable terminal. It is
// safe for concurrent use.
type Progress struct {
	w       io.Writer
	off     bool
	columns func() int // nil if w is not a terminal
	now     func() time.Time

	mu       sync.Mutex
	step     Step
	began    time.Time // of the phase
	baseline int64     // what was done when the phase was first seen
	drawn    time.Time
	visible  bool // the terminal's last line is a bar
}

// NewProgress returns a bar that is not drawn yet. Call Stop before the command prints its result or its error.
func (a *App) NewProgress() *Progress {
	p := &Progress{w: a.Stderr, off: a.Output == OutputJSON, now: time.Now, drawn: time.Now()}
	if f, ok := a.Stderr.(*os.File); ok && IsTerminal(f) && os.Getenv("TERM") != "dumb" {
		p.columns = func() int {
			if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
				return width
			}
			return defaultColumns
		}
	}
	return p
}

// Set records the state of the command, and draws it if that is due. Within a phase the bar never moves backwards.
func (p *Progress) Set(s Step) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.off {
		return
	}
	now := p.now()
	if s.Label != p.step.Label || p.began.IsZero() {
		p.began, p.baseline = now, s.Done
	} else {
		s.Done = max(s.Done, p.step.Done)
	}
	p.step = s
	state := progressLine{Step: s, elapsed: now.Sub(p.began), gained: s.Done - p.baseline}
	switch since := now.Sub(p.drawn); {
	case p.columns != nil && since >= redrawEvery:
		// The last column stays empty, because some terminals wrap as soon as it is written.
		fmt.Fprint(p.w, clearLine+state.fit(p.columns()-1))
		p.drawn, p.visible = now, true
	case p.columns == nil && since >= plainLineEvery:
		fmt.Fprintln(p.w, state.plain())
		p.drawn = now
	}
}

// Write prints a message to standard error in place of the bar. The next Set draws the bar below it.
func (p *Progress) Write(message []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.erase()
	return p.w.Write(message)
}

// Stop erases the bar for good. It may be called more than once.
func (p *Progress) Stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.erase()
	p.off = true
}

func (p *Progress) erase() {
	if p.visible {
		fmt.Fprint(p.w, clearLine)
		p.visible = false
	}
}

// Watch shows progress during a call that reports none itself. It calls poll on another goroutine until stop is
// called, and not at all with --output json. poll returns false if it has learnt nothing: the last step then stays.
func (a *App) Watch(ctx context.Context, first Step, poll func(context.Context) (Step, bool)) (stop func()) {
	if a.Output == OutputJSON {
		return func() {}
	}
	bar := a.NewProgress()
	bar.Set(first)
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for step := first; Pause(ctx, watchEvery) == nil; {
			if next, ok := poll(ctx); ok {
				step = next
			}
			bar.Set(step)
		}
	})
	return func() {
		cancel()
		watching.Wait()
		bar.Stop()
	}
}

// Pause waits between two polls. It returns the error of ctx if that ends first.
func Pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
