package sqs

import (
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/internal/frontend"
)

// Protocol is the entry for the registry.
var Protocol = &frontend.Protocol{
	Name: "sqs", Title: "SQS", Listener: Listener,
	AddrUsage: "listen address for Amazon SQS clients; empty: disabled",
	Flags: func(fs *pflag.FlagSet) {
		fs.Bool("sqs-disks-encrypted", false,
			"report to SQS clients that all brokers use encrypted disks; does not encrypt anything")
	},
	Start: func(front *frontend.Server, h frontend.Host) error {
		encrypted, err := h.Flags.GetBool("sqs-disks-encrypted")
		newServer(front, Options{DisksEncrypted: encrypted, Now: h.Now})
		return err
	},
}
