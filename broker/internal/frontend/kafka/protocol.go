package kafka

import (
	"fmt"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// DefaultPort is the default port of the listener.
const DefaultPort = 9092

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "kafka", Title: "Kafka", Listener: api.DefaultKafkaListener, Audience: server.Leaders,
	DefaultAddr: fmt.Sprintf(":%d", DefaultPort), Reauthenticates: true,
	Flags: func(fs *pflag.FlagSet) {
		fs.String("advertise-kafka-addr", "", "advertised Kafka address; empty: --advertise-host with the listen port")
	},
	Start: func(front *server.Server, h server.Host) error {
		s := newServer(front, Options{
			Self: h.ID, LogDir: h.DataDir, TopicName: h.TopicName, SessionLifetime: h.SessionLifetime,
			MaxMessageBytes: h.MaxMessageBytes, MaxFetchBytes: h.FetchBytes, AppendTimeout: h.AppendTimeout,
			TopicTraits: h.TopicTraits, RenewsLocks: h.RenewsLocks, IgnoredSettings: h.IgnoredSettings,
			MaxResponseBytes: front.Plan.Responses, MaxFetchSessionBytes: front.Plan.FetchSessions,
		})
		s.responses.UseFreeMemory()
		return nil
	},
}
