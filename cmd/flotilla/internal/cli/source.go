package cli

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// MirrorSourceFlags say how brokers reach another cluster. The command reads the files and sends their contents.
type MirrorSourceFlags struct {
	client.MirrorSource
	Prefix, CaFile, CertFile, KeyFile, PasswordFile string
}

func (s *MirrorSourceFlags) Register(f *pflag.FlagSet, prefix, usage string) {
	s.Prefix = prefix
	f.StringSliceVar(&s.Brokers, prefix, nil, usage)
	f.BoolVar(&s.TLS, prefix+"-tls", false, "use TLS; implied by a CA, certificate or server name")
	f.StringVar(&s.CaFile, prefix+"-ca", "", "PEM file of trusted CAs; empty: the brokers' system roots")
	f.StringVar(&s.CertFile, prefix+"-cert", "", "PEM file of the client certificate")
	f.StringVar(&s.KeyFile, prefix+"-key", "", "PEM file of the client certificate's key")
	f.StringVar(&s.ServerName, prefix+"-server-name", "", "name expected in server certificates; empty: the host")
	f.StringVar(&s.User, prefix+"-user", "", "SASL user name")
	f.StringVar(&s.PasswordFile, prefix+"-password-file", "", "file whose first line is the SASL password")
	f.StringVar(&s.Mechanism, prefix+"-mechanism", "", "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512; empty: SCRAM-SHA-512")
}

func (s *MirrorSourceFlags) Load() (out client.MirrorSource, err error) {
	out = s.MirrorSource
	if (s.User == "") != (s.PasswordFile == "") {
		return out, UsageErrorf("give --%[1]s-user and --%[1]s-password-file together", s.Prefix)
	}
	for _, f := range []struct {
		flag, path string
		into       *string
	}{
		{"ca", s.CaFile, &out.CA}, {"cert", s.CertFile, &out.Cert}, {"key", s.KeyFile, &out.Key},
		{"password-file", s.PasswordFile, &out.Password},
	} {
		if f.path == "" {
			continue
		}
		if *f.into, err = readMirrorFile(f.path); err != nil {
			return out, UsageErrorf("--%s-%s: %v", s.Prefix, f.flag, err)
		}
	}
	out.Password = passwordIn(out.Password)
	out.TLS = s.TLS || cmp.Or(s.CaFile, s.CertFile, s.KeyFile, s.ServerName) != ""
	if s.User != "" {
		out.Mechanism = strings.ToUpper(cmp.Or(s.Mechanism, "SCRAM-SHA-512"))
	}
	return out, nil
}

// ReadPassword returns the password for another system from the first line of a file.
func ReadPassword(path string) (string, error) {
	text, err := readMirrorFile(path)
	return passwordIn(text), err
}

func passwordIn(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return strings.TrimSuffix(line, "\r")
}

func readMirrorFile(path string) (string, error) {
	const maxBytes = 64 << 10
	b, err := textfile.ReadFile(path, maxBytes)
	if err == nil && len(b) == 0 {
		err = errors.New("the file must contain text of 1 byte to 64 KiB")
	}
	return string(b), err
}
