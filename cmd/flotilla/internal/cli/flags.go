package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/proto/units"
)

// RefuseEmpty is for flags that narrow down what a command destroys, allows or limits. An empty value, as of a shell
// variable that is not set, would stand for everything.
func RefuseEmpty(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		f := cmd.Flags().Lookup(name)
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		if f.Changed && (len(values) == 0 || Contains(values, "")) {
			return UsageErrorf("--%s is empty, or has an empty item: give it a value, or leave it out", name)
		}
	}
	return nil
}

// onceValue is a string flag that refuses to be repeated. An ordinary flag would silently keep the last value.
type onceValue struct {
	value *string
	set   bool
}

func NewOnceValue(value *string) *onceValue { return &onceValue{value: value} }

func (o *onceValue) String() string { return *o.value }

func (o *onceValue) Type() string { return "string" }

func (o *onceValue) Set(s string) error {
	if o.set {
		return errors.New("it is given twice: repeat the command for each value")
	}
	*o.value, o.set = s, true
	return nil
}

// ByteSize is a flag for sizes: a number of bytes, or with a unit as in 64MiB or 1.5GB.
type ByteSize int64

func (b *ByteSize) String() string {
	if *b > 0 && *b%1024 == 0 {
		return CompactIEC(int64(*b))
	}
	return fmt.Sprint(int64(*b))
}

// CompactIEC writes whole multiples without loss: 134217728 is 128MiB.
func CompactIEC(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	i := 0
	for i < len(units)-1 && n%1024 == 0 {
		n /= 1024
		i++
	}
	return fmt.Sprintf("%d%s", n, units[i])
}

func (b *ByteSize) Set(s string) error {
	n, err := units.ParseSize(s)
	if err != nil {
		return err
	}
	*b = ByteSize(n)
	return nil
}

func (b *ByteSize) Type() string { return "size" }

// durationValue is a duration flag that is parsed by package units.
type durationValue struct{ pflag.Value }

func (v durationValue) Set(s string) error {
	d, err := units.ParseDuration(s)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

// ExtendDurations makes a durationValue of every duration flag of cmd and its subcommands.
func ExtendDurations(cmd *cobra.Command) {
	extend := func(f *pflag.Flag) {
		if f.Value.Type() == "duration" {
			f.Value = durationValue{f.Value}
		}
	}
	cmd.Flags().VisitAll(extend)
	cmd.PersistentFlags().VisitAll(extend)
	for _, sub := range cmd.Commands() {
		ExtendDurations(sub)
	}
}

func WrapOption(option string, err error) error {
	if err == nil {
		return nil
	}
	return UsageErrorf("%s: %w", option, err)
}
