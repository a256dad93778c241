package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/flotilla-log/flotilla/proto/yamltext"
)

// Each profile is a configuration file of its own, so commands that run at the same time need no lock, and a broken
// profile does not affect the others. The folder holds:
//
//	NAME.yaml      the profile
//	NAME.password  its password, if 'profile add --password-stdin' stored one
//	current        the name of the current profile
const (
	profileSuffix  = ".yaml"
	passwordSuffix = ".password"
	currentFile    = "current"
	// profileBytesMax is the size of the largest file in the folder that is read.
	profileBytesMax = 64 << 10
)

// profileName has no capitals, because some file systems ignore case. It begins with a letter, so it is no duration.
var profileName = regexp.MustCompile(`^[a-z][a-z0-9._-]{0,62}$`)

// Profile says how to reach one cluster, and as whom. Its keys are the names of the global flags.
type Profile struct {
	Brokers      []string `yaml:"brokers" json:"brokers"`
	TLSDir       string   `yaml:"tls-dir,omitempty" json:"tlsDir,omitempty"`
	User         string   `yaml:"user,omitempty" json:"user,omitempty"`
	PasswordFile string   `yaml:"password-file,omitempty" json:"passwordFile,omitempty"`
	TokenFile    string   `yaml:"token-file,omitempty" json:"tokenFile,omitempty"`

	PlaintextLogin bool `yaml:"plaintext-login,omitempty" json:"plaintextLogin,omitempty"`
}

// Paths returns the fields that name files, by key.
func (p *Profile) Paths() map[string]*string {
	return map[string]*string{"tls-dir": &p.TLSDir, "password-file": &p.PasswordFile, "token-file": &p.TokenFile}
}

// Validate also removes the white space around addresses.
func (p *Profile) Validate() error {
	if len(p.Brokers) == 0 {
		return errors.New("it has no brokers")
	}
	for i, addr := range p.Brokers {
		p.Brokers[i] = strings.TrimSpace(addr)
		if _, port, err := net.SplitHostPort(p.Brokers[i]); err != nil || port == "" {
			return fmt.Errorf("brokers: %q is not host:port", addr)
		}
	}
	for key, path := range p.Paths() {
		if *path != "" && !filepath.IsAbs(*path) {
			return fmt.Errorf("%s: %q is not an absolute path", key, *path)
		}
	}
	return nil
}

// ProfileStore is the folder with the user's profiles.
type ProfileStore string

// OpenProfiles finds the folder, which need not exist. XDG_CONFIG_HOME moves it on every system.
func OpenProfiles() (_ ProfileStore, err error) {
	dir := os.Getenv("XDG_CONFIG_HOME")
	if !filepath.IsAbs(dir) {
		if dir, err = os.UserConfigDir(); err != nil {
			return "", fmt.Errorf("there is no folder for profiles: %w", err)
		}
	}
	return ProfileStore(filepath.Join(dir, "flotilla", "profiles")), nil
}

// CheckProfileName keeps a name from leaving the folder.
func CheckProfileName(name string) error {
	if !profileName.MatchString(name) {
		return UsageErrorf("%.80q is not a profile name: use up to 63 lower-case letters, digits, '.', '_' and '-', "+
			"and begin with a letter", name)
	}
	return nil
}

// Path is the file of a profile whose name is valid.
func (s ProfileStore) Path(name string) string { return filepath.Join(string(s), name+profileSuffix) }

// PasswordPath is where Save stores the password of a profile.
func (s ProfileStore) PasswordPath(name string) string {
	return filepath.Join(string(s), name+passwordSuffix)
}

func (s ProfileStore) currentPath() string { return filepath.Join(string(s), currentFile) }

// Names lists the profiles in order, the broken ones too.
func (s ProfileStore) Names() (names []string, _ error) {
	entries, err := os.ReadDir(string(s))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), profileSuffix); ok && profileName.MatchString(name) {
			names = append(names, name)
		}
	}
	return sorted(names), err
}

// Require fails with ExitNotFound if there is no such profile. It does not read the profile.
func (s ProfileStore) Require(name string) error {
	if err := CheckProfileName(name); err != nil {
		return err
	}
	_, err := os.Lstat(s.Path(name))
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	names, _ := s.Names() // only for the suggestion
	return WithCode(ExitNotFound,
		fmt.Errorf("there is no profile %q%s: see 'flotilla profile list'", name, didYouMean(name, names)))
}

// Load reads a profile with the rules of a configuration file.
func (s ProfileStore) Load(name string) (Profile, error) {
	if err := s.Require(name); err != nil {
		return Profile{}, err
	}
	p, err := readProfile(s.Path(name))
	if err != nil {
		return Profile{}, UsageErrorf("profile %s: %w; correct the file, or run 'flotilla profile delete %[1]s'", name, err)
	}
	return p, nil
}

func readProfile(path string) (p Profile, _ error) {
	if err := checkSmallFile(path); err != nil {
		return p, err
	}
	keys := &cobra.Command{Use: "profile"}
	keys.Flags().StringSliceVar(&p.Brokers, "brokers", nil, "")
	keys.Flags().StringVar(&p.User, "user", "", "")
	keys.Flags().BoolVar(&p.PlaintextLogin, "plaintext-login", false, "")
	for key, field := range p.Paths() {
		keys.Flags().StringVar(field, key, "", "")
	}
	options := OptionsOf(keys)
	file, err := ReadConfigFile(path, options)
	if err != nil {
		return p, err
	}
	for _, opt := range options {
		if err := applyOption(keys, opt, nil, file); err != nil {
			return p, err
		}
	}
	if err := p.Validate(); err != nil {
		return p, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

func checkSmallFile(path string) error {
	info, err := os.Stat(path)
	if err == nil && (!info.Mode().IsRegular() || info.Size() > profileBytesMax) {
		err = fmt.Errorf("%s is not a regular file of at most %s", path, CompactIEC(profileBytesMax))
	}
	return err
}

// Save writes a profile, and its password unless that is empty. Without replace, an existing profile is an error and
// stays as it is. The profile goes first, so that a refusal leaves the password of the existing one. After a crash in
// between, the profile names a password file that is missing.
func (s ProfileStore) Save(name string, p Profile, password string, replace bool) error {
	text, err := yaml.Marshal(p)
	if err != nil {
		return err
	}
	publish := os.Link // fails if the file exists
	if replace {
		publish = os.Rename
	}
	// The old password must not reach the new brokers, also not after a crash.
	if replace && (password != "" || p.PasswordFile != s.PasswordPath(name)) {
		if err := removeIfExists(s.PasswordPath(name)); err != nil {
			return err
		}
	}
	err = writePrivate(s.Path(name), text, publish)
	if errors.Is(err, fs.ErrExist) {
		return WithCode(ExitRefused, fmt.Errorf("profile %s already exists: pass --replace to replace it", name))
	}
	if err != nil || password == "" {
		return err
	}
	return writePrivate(s.PasswordPath(name), []byte(password+"\n"), os.Rename)
}

// Delete removes a profile and the password that Save stored for it. Other files that the profile names stay. The
// profile goes last, so that an interrupted deletion can be repeated.
func (s ProfileStore) Delete(name string) error {
	if err := s.Require(name); err != nil {
		return err
	}
	if current, _ := s.Current(); current == name {
		if err := s.SetCurrent(""); err != nil {
			return err
		}
	}
	if err := removeIfExists(s.PasswordPath(name)); err != nil {
		return err
	}
	return os.Remove(s.Path(name))
}

// Current returns the name of the current profile. It is empty if there is none, or if the folder cannot be reached,
// as for a service whose home directory belongs to another user.
func (s ProfileStore) Current() (string, error) {
	path := s.currentPath()
	if _, err := os.Lstat(path); err != nil {
		return "", nil
	}
	if err := checkSmallFile(path); err != nil {
		return "", WithCode(ExitUsage, err)
	}
	text, err := yamltext.ReadFile(path)
	if err != nil {
		return "", WithCode(ExitUsage, err)
	}
	name := strings.TrimSpace(string(text))
	if name != "" && !profileName.MatchString(name) {
		return "", UsageErrorf("%s does not hold a profile name: run 'flotilla profile use NAME'", path)
	}
	return name, nil
}

// SetCurrent takes the empty name for no profile.
func (s ProfileStore) SetCurrent(name string) error {
	if name == "" {
		return removeIfExists(s.currentPath())
	}
	return writePrivate(s.currentPath(), []byte(name+"\n"), os.Rename)
}

// writePrivate writes a file that only its owner can read. The file appears complete or not at all.
func writePrivate(path string, data []byte, publish func(temporary, path string) error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new-*") // with mode 0600
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }()
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return publish(f.Name(), path)
}

func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
