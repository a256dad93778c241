package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/schemaimport"
)

const schemaImportLong = `Copy a registry that serves Confluent's REST API: its IDs, versions, references, soft-deleted
versions, compatibility levels and the modes of its subjects. The global mode is not copied.

Run the command again to copy later changes, or to finish an interrupted import. If an ID or a
version has another meaning in this cluster, nothing is changed and the exit code is 5. Anything
else that cannot be copied is listed, and the exit code is 6.`

func (a *app) schemaImportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "import URL",
		Short:   "Copy another schema registry and keep its IDs",
		Long:    schemaImportLong,
		Example: "  flotilla schema import https://registry.example.com --source-user ada --source-password-file secret",
		Args:    exactArgs("URL"),
	}
	fs, flags := cmd.Flags(), mirrorSourceFlags{prefix: "source"}
	fs.StringVar(&flags.User, "source-user", "", "user name or API key for Basic authentication")
	fs.StringVar(&flags.passwordFile, "source-password-file", "", "file whose first line is the password")
	fs.StringVar(&flags.caFile, "source-ca", "", "PEM file of trusted CAs; empty: the system roots")
	fs.StringVar(&flags.certFile, "source-cert", "", "PEM file of the client certificate")
	fs.StringVar(&flags.keyFile, "source-key", "", "PEM file of the client certificate's key")
	dryRun := fs.Bool("dry-run", false, "look for conflicts and count the changes, but change nothing")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		source, err := a.registrySource(args[0], &flags)
		if err != nil {
			return err
		}
		defer source.Client.CloseIdleConnections()
		snapshot, err := source.Read(cmd.Context())
		if err != nil {
			return fmt.Errorf("reading the source registry: %w", err)
		}
		return a.withAdmin(func(admin *client.Admin) error {
			report, err := schemaimport.Copy(cmd.Context(), admin, snapshot, *dryRun)
			if errors.Is(err, schemaimport.ErrConflict) {
				err = withCode(exitRefused, err)
			} else if err == nil && len(report.Problems) > 0 {
				err = withCode(exitBadData, errors.New("the import is incomplete"))
			}
			return errors.Join(err, a.emit(report, func(w io.Writer) {
				for _, problem := range report.Problems {
					fmt.Fprintln(w, printable(problem))
				}
				if *dryRun {
					fmt.Fprint(w, "dry run: ")
				}
				fmt.Fprintf(w, "%s copied, %d already present, %d soft-deleted\n",
					count(report.Copied, "version"), report.Present, report.Deleted)
			}))
		})
	}
	return cmd
}

func (a *app) registrySource(address string, flags *mirrorSourceFlags) (*schemaimport.Source, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.RawQuery != "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, usageErrorf("the source must be a URL such as http://HOST:8081")
	}
	files, err := flags.load()
	if err != nil {
		return nil, err
	}
	if files.TLS && u.Scheme != "https" {
		return nil, usageErrorf("--source-ca and --source-cert need an https URL")
	}
	if files.User != "" {
		u.User = url.UserPassword(files.User, strings.TrimPrefix(files.Password, byteOrderMark))
	}
	config := &tls.Config{}
	if files.CA != "" {
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM([]byte(files.CA)) {
			return nil, usageErrorf("--source-ca contains no certificate")
		}
	}
	if files.Cert != "" || files.Key != "" {
		pair, err := tls.X509KeyPair([]byte(files.Cert), []byte(files.Key))
		if err != nil {
			return nil, usageErrorf("--source-cert and --source-key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, MaxIdleConnsPerHost: schemaimport.Readers}
	return &schemaimport.Source{
		URL: strings.TrimRight(u.String(), "/"), Client: &http.Client{Transport: transport, Timeout: a.timeout}}, nil
}
