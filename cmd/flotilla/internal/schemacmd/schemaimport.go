package schemacmd

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/schemaimport"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

const schemaImportLong = `Copy a registry that serves Confluent's REST API: its IDs, versions, references, soft-deleted
versions, contexts, aliases, settings and the modes of its subjects. The modes of contexts and
the global mode are not copied.

Run the command again to copy later changes, or to finish an interrupted import. If an ID or a
version has another meaning in this cluster, nothing is changed and the exit code is 5. Anything
else that cannot be copied is listed, and the exit code is 6.`

func schemaImportCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "import URL",
		Short:   "Copy another schema registry and keep its IDs",
		Long:    schemaImportLong,
		Example: "  flotilla schema import https://registry.example.com --source-user ada --source-password-file secret",
		Args:    cli.ExactArgs("URL"),
	}
	fs, flags := cmd.Flags(), cli.MirrorSourceFlags{Prefix: "source"}
	fs.StringVar(&flags.User, "source-user", "", "user name or API key for Basic authentication")
	fs.StringVar(&flags.PasswordFile, "source-password-file", "", "file whose first line is the password")
	fs.StringVar(&flags.CaFile, "source-ca", "", "PEM file of trusted CAs; empty: the system roots")
	fs.StringVar(&flags.CertFile, "source-cert", "", "PEM file of the client certificate")
	fs.StringVar(&flags.KeyFile, "source-key", "", "PEM file of the client certificate's key")
	dryRun := fs.Bool("dry-run", false, "look for conflicts and count the changes, but change nothing")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		source, err := registrySource(a, args[0], &flags)
		if err != nil {
			return err
		}
		defer source.Client.CloseIdleConnections()
		bar := a.NewProgress()
		defer bar.Stop()
		showing := func(label, noun string) schemaimport.Progress {
			return func(done, total int) {
				bar.Set(cli.Step{Label: label, Noun: noun, Done: int64(done), Total: int64(total)})
			}
		}
		snapshot, err := source.Read(cmd.Context(), showing("reading", "subject"))
		if err != nil {
			return fmt.Errorf("reading the source registry: %w", err)
		}
		return a.WithAdmin(func(admin *client.Admin) error {
			report, err := schemaimport.Copy(cmd.Context(), admin, snapshot, *dryRun, showing("copying", "version"))
			bar.Stop()
			if errors.Is(err, schemaimport.ErrConflict) {
				err = cli.WithCode(cli.ExitRefused, err)
			} else if err == nil && len(report.Problems) > 0 {
				err = cli.WithCode(cli.ExitBadData, errors.New("the import is incomplete"))
			}
			return errors.Join(err, a.Emit(report, func(w io.Writer) {
				for _, problem := range report.Problems {
					fmt.Fprintln(w, cli.Printable(problem))
				}
				for _, warning := range report.Warnings {
					fmt.Fprintln(w, "warning:", cli.Printable(warning))
				}
				if *dryRun {
					fmt.Fprint(w, "dry run: ")
				}
				fmt.Fprintf(w, "%s copied, %d already present, %d soft-deleted\n",
					cli.Count(report.Copied, "version"), report.Present, report.Deleted)
			}))
		})
	}
	return cmd
}

func registrySource(a *cli.App, address string, flags *cli.MirrorSourceFlags) (*schemaimport.Source, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.RawQuery != "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, cli.UsageErrorf("the source must be a URL such as http://HOST:8081")
	}
	files, err := flags.Load()
	if err != nil {
		return nil, err
	}
	if files.TLS && u.Scheme != "https" {
		return nil, cli.UsageErrorf("--source-ca and --source-cert need an https URL")
	}
	if files.User != "" {
		u.User = url.UserPassword(files.User, files.Password)
	}
	config := &tls.Config{}
	if files.CA != "" {
		if config.RootCAs, err = textfile.CertPool([]byte(files.CA)); err != nil {
			return nil, cli.UsageErrorf("--source-ca: %w", err)
		}
	}
	if files.Cert != "" || files.Key != "" {
		pair, err := textfile.KeyPair([]byte(files.Cert), []byte(files.Key))
		if err != nil {
			return nil, cli.UsageErrorf("--source-cert and --source-key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, MaxIdleConnsPerHost: schemaimport.Readers}
	return &schemaimport.Source{
		URL: strings.TrimRight(u.String(), "/"), Client: &http.Client{Transport: transport, Timeout: a.Timeout}}, nil
}
