package cli

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/flotilla-log/flotilla/client"
)

const clientID = "flotilla-cli"

// Settings are the options that the Go client has as well.
func (a *App) Settings() client.Settings {
	return client.Settings{Brokers: a.Brokers, TLSDir: a.TLSDir, User: a.User, PasswordFile: a.PasswordFile,
		TokenFile: a.TokenFile, Timeout: a.Timeout, PlaintextLogin: a.PlaintextLogin}
}

// WithClient connects to --brokers for the duration of f.
func (a *App) WithClient(f func(c *client.Client) error, opts ...client.Option) error {
	for _, addr := range a.Brokers {
		if addr == "" {
			return UsageErrorf("--brokers has an empty address")
		}
	}
	if err := a.checkLogin(); err != nil {
		return err
	}
	contact := newFirstContact(a)
	opts = append([]client.Option{client.WithClientID(clientID), Quiet(), contact.option()}, opts...)
	c, err := a.Settings().New(opts...)
	if err != nil && a.User != "" {
		return WrapOption("--user and --password-file", err)
	}
	if err != nil {
		return WithCode(ExitUsage, err)
	}
	err = a.explainLogin(contact.during(func() error { return f(c) }))
	if closeErr := c.Close(); err == nil {
		err = closeErr
	}
	return err
}

// Quiet keeps a client from logging to standard error, where commands explain their waits in their own format.
func Quiet() client.Option { return client.WithSlog(slog.New(slog.DiscardHandler)) }

// ExplainWaits is the option of commands that consume. It prints why the command waits, since it retries for ever.
func (a *App) ExplainWaits() client.Option {
	return client.WithOnWait(func(err error) { Printf(a.Stderr, "flotilla: waiting: %v\n", err) })
}

// WithAdmin is WithClient for administrative requests, each of which the client bounds by --timeout.
func (a *App) WithAdmin(f func(admin *client.Admin) error) error {
	return a.WithClient(func(c *client.Client) error { return f(c.Admin()) })
}

// RequireTopic returns a topic's number of partitions. If there is no such topic, it fails at once. A producer or
// consumer would do so only after all its retries.
func RequireTopic(ctx context.Context, c *client.Client, topic string) (partitions int32, err error) {
	m, err := c.Metadata(ctx, topic)
	if err != nil {
		return 0, err
	}
	for _, t := range m.Topics {
		if t.Topic == topic && !t.Unknown {
			return int32(len(t.Partitions)), nil
		}
	}
	return 0, WithCode(ExitNotFound, fmt.Errorf(
		"no topic %q, or you lack permission to see it: check the ACLs, or create it with 'flotilla topic create %s'",
		topic, topic))
}
