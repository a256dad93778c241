package mirrorcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// promotion has the flags of mirror promote.
type promotion struct {
	app         *cli.App
	opts        client.PromoteOptions
	reverse     cli.MirrorSourceFlags
	yes, dryRun bool
}

func mirrorPromoteCommand(a *cli.App) *cobra.Command {
	p := &promotion{app: a}
	cmd := &cobra.Command{
		Use:   "promote NAME",
		Short: "Make a mirror's topics writable",
		Long: `Wait until the mirror has caught up, then make its topics writable. Stop the source's producers first,
unless you use --switchover. An interrupted promotion is safe to repeat.`,
		Example: "  flotilla mirror promote dr\n  flotilla mirror promote dr --switchover\n" +
			"  flotilla mirror promote dr --force --dry-run",
		Args: cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error { return p.run(cmd.Context(), args[0]) },
	}
	f, opts := cmd.Flags(), &p.opts
	f.BoolVarP(&p.yes, "yes", "y", false, "skip the confirmation prompt")
	f.BoolVar(&p.dryRun, "dry-run", false, "list what would be lost, and promote nothing")
	f.BoolVar(&opts.Force, "force", false, "do not contact the source, and lose the lag")
	f.BoolVar(&opts.Switchover, "switchover", false, "make a Flotilla source read-only, and then a mirror of this cluster")
	f.BoolVar(&opts.AllowStateLoss, "allow-state-loss", false, "switch over without the state that --dry-run lists")
	f.BoolVar(&opts.Cancel, "cancel", false, "make the source writable again after a failed switchover")
	f.DurationVar(&opts.Timeout, "wait", time.Minute, "how long to wait for the mirror to catch up; at most 1h")
	p.reverse.Register(f, "reverse",
		"Kafka addresses at which the source reaches this cluster; empty: the advertised ones")
	cli.CLIOnly(cmd, "yes", "dry-run", "force", "switchover", "allow-state-loss", "cancel")
	return cmd
}

func (p *promotion) run(ctx context.Context, name string) (err error) {
	if p.opts.Reverse, err = p.reverse.Load(); err != nil {
		return err
	}
	if r := p.opts.Reverse; !p.opts.Switchover && (len(r.Brokers) > 0 || r.TLS || r.User != "") {
		return cli.UsageErrorf("the --reverse options require --switchover")
	}
	if p.dryRun {
		return p.app.WithAdmin(func(admin *client.Admin) error { return p.check(ctx, admin, name) })
	}
	if err := p.app.Confirm(ctx, p.yes, p.action(name)); err != nil {
		return err
	}
	return p.app.WithAdmin(func(admin *client.Admin) error { return p.promote(ctx, admin, name) })
}

func (p *promotion) action(name string) string {
	switch {
	case p.opts.Force:
		return "promote mirror " + name + " without the records that it has not copied"
	case p.opts.Switchover:
		return "make the source of mirror " + name + " read-only, and reverse the mirror"
	case p.opts.Cancel:
		return "cancel the switchover of mirror " + name
	}
	return "promote mirror " + name + " and stop copying permanently"
}

func (p *promotion) promote(ctx context.Context, admin *client.Admin, name string) error {
	m, err := admin.PromoteMirror(ctx, name, p.opts)
	switch {
	case err != nil:
		return err
	case p.opts.Cancel:
		return emitMirror(p.app, "canceled the switchover of", m)
	}
	view := mirrorToJSON(m)
	return p.app.Emit(view, func(w io.Writer) {
		cli.Printf(w, "promoted mirror %s: its topics are writable\n", name)
		writeMirrors(w, []mirrorJSON{view}, true)
	})
}

type promotionCheckJSON struct {
	Mirror  mirrorJSON `json:"mirror"`
	Losses  []string   `json:"losses"`
	Refusal string     `json:"refusal,omitempty"`
}

// check prints the losses, and fails if the promotion would be refused.
func (p *promotion) check(ctx context.Context, admin *client.Admin, name string) error {
	check, err := admin.CheckPromotion(ctx, name, p.opts)
	if err != nil {
		return err
	}
	view := promotionCheckJSON{mirrorToJSON(check.Mirror), cli.OrEmpty(check.Losses), check.Refusal}
	err = p.app.Emit(view, func(w io.Writer) {
		writeMirrors(w, []mirrorJSON{view.Mirror}, false)
		if len(view.Losses) > 0 {
			cli.Printf(w, "\nAfter the promotion, this cluster would lack:\n")
		} else if view.Refusal == "" {
			cli.Printf(w, "\nThe promotion would lose nothing.\n")
		}
		for _, loss := range view.Losses {
			cli.Printf(w, "  %s\n", loss)
		}
	})
	if err == nil && check.Refusal != "" {
		return fmt.Errorf("the promotion would be refused: %s", check.Refusal)
	}
	return err
}
