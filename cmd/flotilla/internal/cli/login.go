package cli

import (
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/client"
)

// checkLogin refuses TLS and login options that cannot work. The client would refuse most, but without naming a flag.
func (a *App) checkLogin() error {
	switch {
	case a.User != "" && a.TokenFile != "":
		return UsageErrorf("--user and --token-file are mutually exclusive")
	case a.User != "" && a.PasswordFile == "":
		return UsageErrorf("--user needs --password-file")
	case a.User == "" && a.PasswordFile != "" && a.Typed("password-file"):
		return UsageErrorf("--password-file needs --user")
	case a.TLSDir != "":
		_, err := client.LoadTLS(a.TLSDir)
		return WrapOption("--tls-dir", err)
	case (a.User != "" || a.TokenFile != "") && !a.PlaintextLogin:
		return UsageErrorf("a password or token is sent only over TLS: pass --tls-dir with a directory that has the " +
			"cluster's ca.crt, or --plaintext-login to send it unencrypted")
	}
	return nil
}

// explainLogin adds the flags to check to the error of a failed login.
func (a *App) explainLogin(err error) error {
	switch {
	case !errors.Is(err, client.CodeAuthenticationFailed) && status.Code(err) != codes.Unauthenticated:
		return err
	case a.User != "":
		return fmt.Errorf("%w; check --user and --password-file", err)
	case a.TokenFile != "":
		return fmt.Errorf("%w; check --token-file", err)
	}
	return fmt.Errorf("%w; pass --user and --password-file, or --token-file, or put a tls.crt and tls.key of this "+
		"cluster into --tls-dir", err)
}
