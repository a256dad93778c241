package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"

	"github.com/flotilla-log/flotilla/proto/textfile"
	"github.com/flotilla-log/flotilla/proto/units"
	"github.com/flotilla-log/flotilla/proto/yamltext"
)

// Settings say which cluster to reach, and as whom. The command line has the same ones, under the same names.
type Settings struct {
	// Brokers are addresses, of which one that answers is enough. Default 127.0.0.1:7070.
	Brokers []string
	// TLSDir is that of WithTLSDir.
	TLSDir string
	// User logs in with the first line of PasswordFile.
	User, PasswordFile string
	// TokenFile is that of WithTokenFile.
	TokenFile string
	// Timeout is that of WithRequestTimeout. Default 30 s.
	Timeout time.Duration
	// PlaintextLogin is WithPlaintextLogin.
	PlaintextLogin bool
}

// setting is one of them, as files and variables have it.
type setting struct {
	key string // in a file; in the environment, tls-dir is FLOTILLA_TLS_DIR
	set func(*Settings, string) error
}

func text(field func(*Settings) *string) func(*Settings, string) error {
	return func(s *Settings, value string) error {
		*field(s) = value
		return nil
	}
}

var settings = []setting{
	{"brokers", func(s *Settings, value string) error {
		s.Brokers = nil
		for b := range strings.SplitSeq(value, ",") {
			s.Brokers = append(s.Brokers, strings.TrimSpace(b))
		}
		return nil
	}},
	{"tls-dir", text(func(s *Settings) *string { return &s.TLSDir })},
	{"user", text(func(s *Settings) *string { return &s.User })},
	{"password-file", text(func(s *Settings) *string { return &s.PasswordFile })},
	{"token-file", text(func(s *Settings) *string { return &s.TokenFile })},
	{"plaintext-login", func(s *Settings, value string) (err error) {
		s.PlaintextLogin, err = strconv.ParseBool(value)
		return err
	}},
	{"timeout", func(s *Settings, value string) (err error) {
		s.Timeout, err = units.ParseDuration(value)
		return err
	}},
}

func (s setting) variable() string {
	return "FLOTILLA_" + strings.ToUpper(strings.ReplaceAll(s.key, "-", "_"))
}

// FromEnv is New with what ReadSettings finds.
func FromEnv(opts ...Option) (*Client, error) {
	s, err := ReadSettings()
	if err != nil {
		return nil, err
	}
	return s.New(opts...)
}

// ReadSettings reads them where the flotilla command does: from the file that FLOTILLA_CONFIG names, if it is set, and
// from variables such as FLOTILLA_BROKERS, which count more. What else is in the file is left to the command.
func ReadSettings() (Settings, error) {
	var s Settings
	if path := os.Getenv("FLOTILLA_CONFIG"); path != "" {
		if err := s.readFile(path); err != nil {
			return s, fmt.Errorf("client: %s: %w", path, err)
		}
	}
	for _, x := range settings {
		if value := os.Getenv(x.variable()); value != "" {
			if err := x.set(&s, value); err != nil {
				return s, fmt.Errorf("client: variable %s: %w", x.variable(), err)
			}
		}
	}
	return s, nil
}

func (s *Settings) readFile(path string) error {
	b, err := yamltext.ReadFile(path)
	if err != nil {
		return err
	}
	decode, ok := map[string]func([]byte, any) error{
		".yaml": yamltext.Unmarshal, ".yml": yamltext.Unmarshal, ".json": json.Unmarshal, ".toml": toml.Unmarshal,
	}[strings.ToLower(filepath.Ext(path))]
	if !ok {
		return errors.New("its name must end in .yaml, .toml or .json")
	}
	var values map[string]any
	if err := decode(b, &values); err != nil {
		return err
	}
	for _, x := range settings {
		value, ok := values[x.key]
		if !ok {
			continue
		}
		if list, ok := value.([]any); ok {
			var parts []string
			for _, v := range list {
				parts = append(parts, fmt.Sprint(v))
			}
			value = strings.Join(parts, ",")
		}
		if err := x.set(s, fmt.Sprint(value)); err != nil {
			return fmt.Errorf("%s: %w", x.key, err)
		}
	}
	return nil
}

// New makes a client with these settings. opts count more.
func (s Settings) New(opts ...Option) (*Client, error) {
	var all []Option
	if s.Timeout != 0 {
		all = append(all, WithRequestTimeout(s.Timeout))
	}
	if s.TLSDir != "" {
		all = append(all, WithTLSDir(s.TLSDir))
	}
	if s.User != "" {
		password, err := s.Password()
		if err != nil {
			return nil, fmt.Errorf("client: the password of %q: %w", s.User, err)
		}
		all = append(all, WithUser(s.User, password))
	}
	if s.TokenFile != "" {
		all = append(all, WithTokenFile(s.TokenFile))
	}
	if s.PlaintextLogin {
		all = append(all, WithPlaintextLogin())
	}
	brokers := s.Brokers
	if len(brokers) == 0 {
		brokers = []string{"127.0.0.1:7070"}
	}
	return New(brokers, append(all, opts...)...)
}

// passwordMax is the longest password, in bytes.
const passwordMax = 4096

// Password reads the password of User, for clients of Kafka's protocol.
func (s Settings) Password() (string, error) {
	if s.PasswordFile == "" {
		return "", errors.New("no password file is set")
	}
	f, err := os.Open(s.PasswordFile)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	line, err := textfile.FirstLine(f, passwordMax)
	if err != nil {
		return "", fmt.Errorf("%s: %w", s.PasswordFile, err)
	}
	if line == "" {
		return "", fmt.Errorf("the first line of %s has 0 bytes: it must have 1 to %d", s.PasswordFile, passwordMax)
	}
	return line, nil
}

// Token reads the token in TokenFile, for clients of Kafka's protocol.
func (s Settings) Token(ctx context.Context) (string, error) { return tokenFile(s.TokenFile)(ctx) }
