package main

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// brokerFlags writes a section for each subject.
func (m *markdown) brokerFlags(t *testing.T, cmd *cobra.Command) {
	t.Helper()
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && subjectOfFlag(f.Name) == "" {
			t.Errorf("--%s has no subject: add it to flagSubjects", f.Name)
		}
	})
	for _, subject := range flagSubjects {
		m.block("### " + subject.title)
		m.flags(cmd, func(name string) bool { return subjectOfFlag(name) == subject.title })
	}
}
