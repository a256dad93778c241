package activemq

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// features has patterns for the steps that use what the manual calls supported, by the clients that can use it.
var features = map[string][]string{
	"openwire qpid amqp stomp": {
		`^send .*queue://`, `^send .*topic://`, `^send .*topic://VirtualTopic`, `^send .*,queue://`, `^send .*,topic://`,
		`^send .*日`, `kind=bytes`, `persistent=false`, `^send .*priority=`, `ttl=200`, `group=.* seq=`, `correlation=`,
		`type=`, `reply=temp-queue`, `reply=temp-topic`, `SCHEDULED_DELAY`, `SCHEDULED_REPEAT`, `=bool:`, `=byte:`,
		`=short:`, `=int:`, `=long:`, `=double:`, `^reply `, `^ack `, `^cancel `, `mode=individual`,
		`^consume .*queue://.*\.\*`, `^consume .*queue://.*\.>`, `^consume .*topic://.*\.\*`, `^consume .*topic://.*\.>`,
		`^consume .*,queue://`, `^consume .*,topic://`, `^consume .*Consumer\..*selector=`, `^consume .*日`, `query=`,
		`queue://.*nolocal=`, `topic://.*selector=.*nolocal=`, `\.>.*selector=.*durable=`, `browse=.*selector=`,
		`\.\*.*browse=`, `prefetch=`, ` BETWEEN `, ` NOT IN `, ` ESCAPE `, ` IS NULL`, ` % `, `/\* c`, `JMSDestination`,
		`^consume .*topic://.*\.1,topic://.*\.>`, `async=`,
	},
	"openwire qpid stomp": {`mode=client`, `^commit `, `^rollback `, `^unsubscribe `},
	"openwire qpid":       {`kind=map`, `kind=stream`, `kind=object`, `mode=dups`, `^forward `, `^recover `},
	"openwire stomp":      {`exclusive=`, `^consume .*priority=`, `retroactive=`, `seq=-1`},
	"qpid amqp":           {`delivery-delay=`, `shared=.*volatile=`, `shared=.*selector=`},
	"qpid amqp stomp":     {`shared=`},
	"amqp stomp":          {`^reject `},
	"openwire":            {`useCompression`, `failover=`, `wireFormat.version=9`, `producerWindowSize`},
	"amqp":                {`^release `, `^modify `},
	"stomp":               {`version=1.1`},
}

func TestSeedsCoverTheFeatures(t *testing.T) {
	steps := map[string][]string{} // by client
	for seed := range uint64(3000) {
		clients := map[string]string{} // by connection or consumer
		for _, s := range generate(rand.New(rand.NewPCG(seed, 0))).Steps {
			switch s.Verb {
			case "connect":
				clients[s.Arg(0)] = s.Arg(1)
			case "consume":
				clients[s.Arg(1)] = clients[s.Arg(0)]
			}
			client := clients[s.Arg(0)]
			steps[client] = append(steps[client], s.String())
		}
	}
	for clients, patterns := range features {
		for client := range strings.FieldsSeq(clients) {
			for _, pattern := range patterns {
				if !slices.ContainsFunc(steps[client], regexp.MustCompile(pattern).MatchString) {
					t.Errorf("no step of the client %s matches %s", client, pattern)
				}
			}
		}
	}
}
