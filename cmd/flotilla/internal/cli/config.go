package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/flotilla-log/flotilla/proto/yamltext"
)

// EnvPrefix begins every variable that the program reads.
const EnvPrefix = "FLOTILLA_"

const EnvConfig = EnvPrefix + "CONFIG"

// AnnotationCLIOnly marks flags that neither file nor environment may set, because forgetting that they are set would
// destroy something.
const AnnotationCLIOnly = "flotilla_cli_only"

// Option is a flag with its other two names.
type Option struct {
	Key  string // in a file, such as topic.create.partitions
	Env  string // FLOTILLA_TOPIC_CREATE_PARTITIONS
	Flag *pflag.Flag
}

// CLIOnly marks flags of cmd.
func CLIOnly(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		f := cmd.Flags().Lookup(name)
		if f.Annotations == nil {
			f.Annotations = map[string][]string{}
		}
		f.Annotations[AnnotationCLIOnly] = []string{"true"}
	}
}

// OptionsOf lists the options that cmd itself defines.
func OptionsOf(cmd *cobra.Command) []Option {
	path := strings.Fields(cmd.CommandPath())[1:]
	var opts []Option
	add := func(f *pflag.Flag) {
		if f.Name == "help" || f.Name == "config" || f.Annotations[AnnotationCLIOnly] != nil {
			return
		}
		key := strings.Join(append(slices.Clone(path), f.Name), ".")
		opts = append(opts, Option{Key: key, Env: EnvName(key), Flag: f})
	}
	cmd.LocalNonPersistentFlags().VisitAll(add)
	cmd.PersistentFlags().VisitAll(add)
	return opts
}

func EnvName(key string) string {
	return EnvPrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key))
}

// AllOptions lists the options of cmd and everything below it.
func AllOptions(cmd *cobra.Command) []Option {
	if IsCompletion(cmd) || cmd.Name() == "help" {
		return nil
	}
	opts := OptionsOf(cmd)
	for _, sub := range cmd.Commands() {
		opts = append(opts, AllOptions(sub)...)
	}
	return opts
}

// Environ returns the FLOTILLA_* variables that are set and not empty.
func Environ() map[string]string {
	vars := map[string]string{}
	for _, kv := range os.Environ() {
		name, value, _ := strings.Cut(kv, "=")
		if strings.HasPrefix(name, EnvPrefix) && value != "" {
			vars[name] = value
		}
	}
	if os.Getenv("KUBERNETES_SERVICE_HOST") != "" {
		dropServiceLinks(vars)
	}
	return vars
}

// serviceLink matches what Kubernetes puts into every pod's environment when a service is called flotilla or
// flotilla-something.
var serviceLink = regexp.MustCompile(
	`^FLOTILLA(_[A-Z0-9_]+)?_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT(_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$`)

func dropServiceLinks(vars map[string]string) {
	for name := range vars {
		if serviceLink.MatchString(name) {
			delete(vars, name)
		}
	}
}

// ApplySettings gives the flags of cmd that were not on the command line their values from env, else from the file.
// Variables and keys that belong to no command of the whole program are refused, whichever command runs.
func ApplySettings(cmd *cobra.Command, env map[string]string) error {
	all := AllOptions(cmd.Root())
	file, err := ReadConfigFile(ConfigPath(cmd, env), all)
	if err != nil {
		return err
	}
	if err := checkEnv(env, all); err != nil {
		return err
	}
	for _, opt := range effectiveOptions(cmd) {
		if opt.Flag.Changed {
			continue
		}
		owner := cmd
		if opt.Key == profileFlag {
			owner = cmd.Root()
		}
		if err := applyOption(owner, opt, env, file); err != nil {
			return err
		}
	}
	return nil
}

// BorrowSettings gives the flags of cmd that are still unset the values that the environment or the file has for the
// flags of the same names of another command. It follows ApplySettings.
func BorrowSettings(cmd, from *cobra.Command, env map[string]string) error {
	file, err := ReadConfigFile(ConfigPath(cmd, env), AllOptions(cmd.Root()))
	if err != nil {
		return err
	}
	for _, opt := range OptionsOf(from) {
		opt.Flag = cmd.LocalNonPersistentFlags().Lookup(opt.Flag.Name)
		if opt.Flag == nil || opt.Flag.Changed {
			continue
		}
		if err := applyOption(cmd, opt, env, file); err != nil {
			return err
		}
	}
	return nil
}

// effectiveOptions lists the options that cmd accepts: its own and those of the commands above it.
func effectiveOptions(cmd *cobra.Command) []Option {
	var opts []Option
	for c := cmd; c != nil; c = c.Parent() {
		for _, opt := range OptionsOf(c) {
			// A command's own --profile hides the global flag, but not its variable and key.
			if cmd.Flags().Lookup(opt.Flag.Name) == opt.Flag || opt.Key == profileFlag {
				opts = append(opts, opt)
			}
		}
	}
	return opts
}

func ConfigPath(cmd *cobra.Command, env map[string]string) string {
	if f := cmd.Flags().Lookup("config"); f != nil && f.Value.String() != "" {
		return f.Value.String()
	}
	return env[EnvConfig]
}

func applyOption(cmd *cobra.Command, opt Option, env map[string]string, file *viper.Viper) error {
	if value, ok := env[opt.Env]; ok {
		if err := cmd.Flags().Set(opt.Flag.Name, value); err != nil {
			return fmt.Errorf("variable %s: %w", opt.Env, err)
		}
		return nil
	}
	if file == nil || !file.IsSet(opt.Key) {
		return nil
	}
	if err := setFromFile(cmd, opt, file); err != nil {
		return fmt.Errorf("%s: %s: %w", file.ConfigFileUsed(), opt.Key, err)
	}
	return nil
}

// setFromFile sets a flag from a scalar, or a list flag from a list.
func setFromFile(cmd *cobra.Command, opt Option, file *viper.Viper) error {
	switch value := file.Get(opt.Key).(type) {
	case []any:
		return setList(opt.Flag, value)
	case map[string]any:
		return errors.New("a single value is needed here, not a section")
	case float64: // every number of a JSON file
		return cmd.Flags().Set(opt.Flag.Name, strconv.FormatFloat(value, 'f', -1, 64))
	default:
		return cmd.Flags().Set(opt.Flag.Name, fmt.Sprint(value))
	}
}

func setList(flag *pflag.Flag, values []any) error {
	list, ok := flag.Value.(pflag.SliceValue)
	if !ok {
		return errors.New("a single value is needed here, not a list")
	}
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = fmt.Sprint(v)
	}
	if err := list.Replace(texts); err != nil {
		return err
	}
	flag.Changed = true
	return nil
}

// ReadConfigFile returns nil if path is empty.
func ReadConfigFile(path string, all []Option) (*viper.Viper, error) {
	if path == "" {
		return nil, nil
	}
	ext := strings.ToLower(strings.TrimPrefix(filepath.Ext(path), "."))
	if !Contains([]string{"yaml", "yml", "toml", "json"}, ext) {
		return nil, fmt.Errorf("configuration file %s: its name must end in .yaml, .toml or .json", path)
	}
	b, err := yamltext.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("configuration file: %w", err)
	}
	v := viper.New()
	v.SetConfigFile(path)
	v.SetConfigType(ext)
	if err := v.ReadConfig(bytes.NewReader(b)); err != nil {
		return nil, fmt.Errorf("configuration file %s: %w", path, withLine(err, b))
	}
	if err := checkKeys(v, path, all); err != nil || ext != "yaml" && ext != "yml" {
		return v, err
	}
	return v, keepTexts(v, b, all)
}

// withLine adds the line to a syntax error in JSON or TOML. The errors of YAML have it already.
func withLine(err error, text []byte) error {
	if e, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, _ := e.Position()
		return fmt.Errorf("line %d: %w", line, e)
	}
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := text[:max(0, e.Offset-1)] // the offset includes the wrong byte
		return fmt.Errorf("line %d: %w", 1+bytes.Count(before, []byte("\n")), e)
	}
	return err
}

// keepTexts gives options that are texts their values as a YAML file has them. YAML takes a name such as 007 or 1.10
// for a number, which would reach the flag as 7 or 1.1.
func keepTexts(v *viper.Viper, b []byte, all []Option) error {
	var values map[string]any
	if err := yamltext.Unmarshal(b, &values); err != nil {
		return err
	}
	texts := viper.New()
	if err := texts.MergeConfigMap(values); err != nil {
		return err
	}
	for _, opt := range all {
		if strings.HasPrefix(opt.Flag.Value.Type(), "string") && texts.IsSet(opt.Key) {
			v.Set(opt.Key, texts.Get(opt.Key))
		}
	}
	return nil
}

func checkKeys(v *viper.Viper, path string, all []Option) error {
	keys := make([]string, len(all))
	for i, opt := range all {
		keys[i] = opt.Key
	}
	var errs []error
	for _, key := range sorted(v.AllKeys()) {
		switch {
		case !Contains(keys, key):
			errs = append(errs, fmt.Errorf("%s: unknown key %q%s", path, key, didYouMean(key, keys)))
		case v.Get(key) == nil:
			errs = append(errs, fmt.Errorf("%s: key %q has no value", path, key))
		}
	}
	return errors.Join(errs...)
}

func checkEnv(env map[string]string, all []Option) error {
	names := []string{EnvConfig}
	for _, opt := range all {
		names = append(names, opt.Env)
	}
	var errs []error
	for name := range env {
		if !Contains(names, name) {
			errs = append(errs, fmt.Errorf("unknown variable %s in the environment%s", name, didYouMean(name, names)))
		}
	}
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errors.Join(errs...)
}

func sorted(list []string) []string {
	slices.Sort(list)
	return list
}

func didYouMean(name string, candidates []string) string {
	if near := nearest(name, candidates); near != "" {
		return fmt.Sprintf(" (did you mean %s?)", near)
	}
	return ""
}

// nearest returns the candidate that takes the fewest edits to reach from name, if it is near enough to be meant.
func nearest(name string, candidates []string) string {
	best, bestEdits := "", max(2, len(name)/4)+1
	for _, c := range candidates {
		if n := edits(name, c); n < bestEdits {
			best, bestEdits = c, n
		}
	}
	return best
}

// edits is the Levenshtein distance.
func edits(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			diagonal, row[j+1] = row[j+1], min(row[j+1]+1, row[j]+1, diagonal+cost)
		}
	}
	return row[len(b)]
}
