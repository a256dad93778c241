package sqs

import (
	"errors"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "sqs", Title: "SQS", Listener: Listener,
	AddrUsage: "listen address for Amazon SQS clients; empty: disabled",
	Flags: func(fs *pflag.FlagSet) {
		fs.Bool("sqs-disks-encrypted", false,
			"report to SQS clients that all brokers use encrypted disks; does not encrypt anything")
		fs.String("sqs-public-url", "", "scheme and host of SQS queue URLs; empty: those of the request")
		fs.String("sqs-http-proxies", "",
			"comma-separated addresses or CIDR networks of HTTP proxies whose X-Forwarded-Proto applies to SQS queue URLs")
	},
	Start: func(front *server.Server, h server.Host) error {
		encrypted, err := h.Flags.GetBool("sqs-disks-encrypted")
		o, invalid := parseOrigin(h.Flags.Lookup("sqs-public-url").Value.String(),
			h.Flags.Lookup("sqs-http-proxies").Value.String())
		newServer(front, Options{DisksEncrypted: encrypted, Now: h.Now}).origin = o
		return errors.Join(err, invalid)
	},
}
