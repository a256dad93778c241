// Package conformance runs the clients that Debian 12 packages against a secured cluster. Install the packages in
// packages.txt, and run 'make conformance-debian'.
//
// Each program takes its input from the environment. It connects to HOST and PORT, trusts the certificate in the file
// CA, and logs in as LOGIN with SECRET. It sends BODY to the new destination NAME, and prints what it receives there.
package conformance

import (
	"crypto/rand"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

var (
	python = []string{"/usr/bin/python3", "-I", "clients.py"}
	ruby   = []string{"/usr/bin/ruby", "clients.rb"}
	shell  = []string{"/bin/bash", "clients.sh"}
	java   = []string{"/usr/bin/java", "-XX:TieredStopAtLevel=1", "-cp", classPath("activemq-client", "amqp-client",
		"geronimo-jms_1.1_spec", "geronimo-j2ee-management-1.1-spec", "hawtbuf", "slf4j-api", "slf4j-nop"), "Clients.java"}
)

func classPath(jars ...string) string {
	return "/usr/share/java/" + strings.Join(jars, ".jar:/usr/share/java/") + ".jar"
}

// client is one way to run a program.
type client struct {
	listener string
	program  []string
	args     string
	secret   secretKind
	refusal  string // a regular expression for what the program reports when its secret is wrong
}

var clients = []client{
	{"kafka", python, "kafka_python PLAIN", password, "NoBrokersAvailable"},
	{"kafka", python, "kafka_python SCRAM-SHA-256", password, "NoBrokersAvailable"},
	{"kafka", python, "kafka_python SCRAM-SHA-512", password, "NoBrokersAvailable"},
	{"kafka", python, "kafka_python OAUTHBEARER", token, "AuthenticationFailedError"},
	{"kafka", python, "confluent SCRAM-SHA-256", password, "wrong user or password"},
	{"kafka", shell, "kcat PLAIN", password, "wrong user or password"},
	{"kafka", shell, "kcat SCRAM-SHA-512", password, "wrong user or password"},
	{"amqp", python, "pika", password, "ACCESS_REFUSED"},
	{"amqp", python, "py_amqp PLAIN", password, "ACCESS_REFUSED"},
	{"amqp", python, "py_amqp AMQPLAIN", password, "ACCESS_REFUSED"},
	{"amqp", shell, "amqp-tools", password, "ACCESS_REFUSED"},
	{"amqp", ruby, "bunny", password, "AuthenticationFailureError"},
	{"amqp", java, "rabbitmq", password, "ACCESS_REFUSED"},
	{"amqp", python, "proton", password, "amqp:unauthorized-access"},
	{"openwire", java, "activemq 9", password, "JMSSecurityException"},
	{"openwire", java, "activemq 12", password, "JMSSecurityException"},
	{"stomp", python, "stomp_py 1.0", password, "ConnectFailedException"},
	{"stomp", python, "stomp_py 1.1", password, "ConnectFailedException"},
	{"stomp", python, "stomp_py 1.2", password, "ConnectFailedException"},
	{"stomp", ruby, "ruby-stomp", password, "password is invalid"},
	{"mqtt", python, "paho MQTTv31 tcp", password, mqttRefusal},
	{"mqtt", python, "paho MQTTv311 websockets", password, mqttRefusal},
	{"mqtt", python, "paho MQTTv5 tcp", password, mqttRefusal},
	{"mqtt", shell, "mosquitto 31", password, mqttRefusal},
	{"mqtt", shell, "mosquitto 311", password, mqttRefusal},
	{"mqtt", shell, "mosquitto 5", password, mqttRefusal},
	{"sqs", python, "boto3_sqs", secretKey, "SignatureDoesNotMatch"},
	{"kinesis", python, "boto3_kinesis", secretKey, "InvalidSignatureException"},
	{"pubsub", shell, "curl-pubsub", token, "error: 401"},
	{"http", shell, "curl-http", password, "error: 401"},
	{"rabbitmq-http", shell, "curl-rabbitmq", password, "error: 401"},
	{"registry", shell, "curl-registry", password, "error: 401"},
}

const mqttRefusal = "(?i)not authori[sz]ed|bad user name or password"

func TestClients(t *testing.T) {
	c := start(t)
	for i, cl := range clients {
		t.Run(cl.args, func(t *testing.T) {
			t.Parallel()
			user, body := fmt.Sprintf("app-%d", i), "body"+rand.Text()
			right, wrong := c.secrets(t, user, cl.secret)
			out, log, err := cl.run(t, c, user, right, body)
			if err != nil || !strings.Contains(out, body) {
				t.Fatalf("the message did not arrive: %v\n%s\n%s", err, out, log)
			}
			out, log, err = cl.run(t, c, user, wrong, body)
			if err == nil || !regexp.MustCompile(cl.refusal).MatchString(log) {
				t.Fatalf("a wrong secret must fail with %q: %v\n%s\n%s", cl.refusal, err, out, log)
			}
			c.awaitAuditedRefusal(t, cl, user)
		})
	}
}

func (cl client) run(t *testing.T, c *cluster, user, secret, body string) (stdout, stderr string, err error) {
	_, port, err := net.SplitHostPort(c.addr(cl.listener))
	clienttest.Must(t, err)
	cmd := clienttest.Command(t, slices.Concat(cl.program, strings.Fields(cl.args))...)
	cmd.Env = append(cmd.Env, "PATH=/usr/bin:/bin", "HOME="+t.TempDir(), "AWS_EC2_METADATA_DISABLED=true",
		"HOST=localhost", "PORT="+port, "CA="+filepath.Join(c.adminDir, "ca.crt"), "LOGIN="+user, "SECRET="+secret,
		"NAME="+user, "BODY="+body)
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	return string(out), log.String(), err
}
