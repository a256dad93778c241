package cli

import (
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/proto/units"
)

// PositionFlag is a flag for an offset that also takes PARTITION@OFFSET.
type PositionFlag struct {
	pflag.Value
	name      string
	partition int32 // -1: the value was only an offset
}

// AcceptPosition makes a PositionFlag of an existing flag. The command must call Apply.
func AcceptPosition(fs *pflag.FlagSet, name string) *PositionFlag {
	f := fs.Lookup(name)
	p := &PositionFlag{Value: f.Value, name: name, partition: -1}
	f.Value = p
	f.Usage += "; also takes PARTITION@OFFSET"
	return p
}

func (p *PositionFlag) Set(text string) error {
	p.partition = -1
	if !strings.ContainsAny(text, "@:") {
		return p.Value.Set(text)
	}
	partition, offset, err := units.ParsePosition(text)
	if err != nil {
		return err
	}
	p.partition = partition
	return p.Value.Set(strconv.FormatInt(offset, 10))
}

// Apply sets the value of --partition, which is -1 by default, to the partition that the flag names.
func (p *PositionFlag) Apply(partition *int32) error {
	if p.partition < 0 {
		return nil
	}
	if *partition != -1 && *partition != p.partition {
		return UsageErrorf("--%s names partition %d, but --partition is %d", p.name, p.partition, *partition)
	}
	*partition = p.partition
	return nil
}
