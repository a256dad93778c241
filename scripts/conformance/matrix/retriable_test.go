package matrix

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/apache/pulsar-client-go/pulsar"
	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/client"
)

type (
	// permanent is a wrong answer. It is not retriable, whatever its text says.
	permanent struct{ error }
	// transient is retriable for a reason that the client's error does not show.
	transient struct{ error }
)

// retriable reports whether a connection has failed, or the protocol tells the client to try again. An unknown error
// is not retriable, and joined errors are only if each of them is.
func retriable(err error) bool {
	switch e := err.(type) {
	case nil, permanent:
		return false
	case transient, *net.OpError:
		return true
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(e.Unwrap(), func(part error) bool { return !retriable(part) })
	}
	if again, known := retriableByCode(err); known {
		return again || slowBrokerTexts.MatchString(err.Error())
	}
	if cause := errors.Unwrap(err); cause != nil {
		return retriable(cause)
	}
	return slices.Contains(retriableErrors, err) || kgo.IsRetryableBrokerErr(err) ||
		retriableTexts.MatchString(err.Error()) || slowBrokerTexts.MatchString(err.Error())
}

// retriableByCode classifies the errors that carry a protocol's code. It includes the expiry of a lock, a membership or
// a transaction, after which each protocol has the client begin again.
func retriableByCode(err error) (again, known bool) {
	switch e := err.(type) {
	case *client.Error:
		return e.Retriable || e.Code == client.CodeLockLost, true
	case *kerr.Error:
		return e.Retriable || slices.Contains(kafkaBeginAgain, e), true
	case *kadm.ShardErrors:
		return !slices.ContainsFunc(e.Errs, func(shard kadm.ShardError) bool { return !retriable(shard.Err) }), true
	case *amqp.Error:
		return retriableAMQP091(e), true
	case *amqp10.Error:
		return e.Condition == amqp10.ErrCondConnectionForced, true
	case *amqp10.ConnError:
		return e.RemoteErr == nil || retriable(e.RemoteErr), true
	case *pulsar.Error:
		return slices.Contains(pulsarResults, e.Result()) || retriableTexts.MatchString(e.Error()), true
	case *statusError:
		return retriableResponse(e.status, e.body), true
	case *sr.ResponseError:
		return retriableResponse(e.StatusCode, string(e.Raw)), true
	case interface{ HTTPStatusCode() int }: // of the AWS SDK; after a failed connection, the status is 0 or 200
		throttled := says(err, "RequestThrottled") || says(err, "ProvisionedThroughputExceeded")
		return e.HTTPStatusCode() >= http.StatusInternalServerError || throttled, e.HTTPStatusCode() > http.StatusOK
	case interface{ GRPCStatus() *status.Status }:
		return slices.Contains(pubsubCodes, e.GRPCStatus().Code()) || says(err, "acknowledgement ids have expired"), true
	}
	return false, false
}

// retriableAMQP091 accepts only the end of a connection, because the protocol has no retriable errors. The client makes
// up an error of its own when the socket closes.
func retriableAMQP091(e *amqp.Error) bool {
	if e.Server {
		return e.Code == amqp.ConnectionForced || e.Code == amqp.InternalError
	}
	socketFailed := e.Code == amqp.FrameError && e != amqp.ErrFrame
	return socketFailed || slices.Contains([]*amqp.Error{amqp.ErrClosed, amqp.ErrCredentials, amqp.ErrVhost}, e)
}

func retriableResponse(status int, body string) bool {
	switch status {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return true
	case http.StatusConflict:
		return strings.Contains(body, client.CodeLockLost.String())
	}
	return registryOutage.MatchString(body)
}

var (
	retriableErrors = []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, context.DeadlineExceeded,
		client.ErrOutcomeUnknown, client.ErrDeliveryTimeout, mqtt.ErrNotConnected, packets.ErrorNetworkError,
		packets.ErrorRefusedServerUnavailable,
		pulsar.ErrTransaction, // It is always joined with its cause.
	}
	kafkaBeginAgain = []*kerr.Error{kerr.RebalanceInProgress, kerr.UnknownMemberID, kerr.IllegalGeneration,
		kerr.FencedMemberEpoch, kerr.StaleMemberEpoch, kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch,
		kerr.InvalidRecordState, kerr.ConcurrentTransactions, kerr.TransactionAbortable}
	pulsarResults = []pulsar.Result{pulsar.TimeoutError, pulsar.ProducerClosed, pulsar.InvalidStatus,
		pulsar.TransactionNoFoundError}
	pubsubCodes = []codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Aborted}
	// registryOutage matches a schema registry's timeout, failure to forward, and lack of a leader.
	registryOutage = regexp.MustCompile(`"error_code": ?5000[234]\b`)
)

// retriableTexts matches the errors for which a client has neither a type nor an exported value.
var retriableTexts = anyOf(
	`^http: server closed idle connection`,
	// franz-go, for a partition without a leader
	`^unknown broker$`,
	// AMQP 1.0 (the outcome sys-temp) and OpenWire
	`^SASL PLAIN auth failed with code 0x0*4:`, `javax\.jms\.TransactionRolledBackException`,
	// Paho
	`^connection lost before \w+ completed`, `^not currently connected`, `^pingresp not received`,
	// Pulsar
	`^connection (error|closed)$`, `^request timed out$`, `when con closed$`,
	`exceeded max number of redirection`, `by a non-open transaction`,
	`\bConsumerNotFound\b`, // an acknowledgement has crossed the closing of its consumer
	`\b(ServiceNotReady|TooManyRequests|TransactionCoordinatorNotFound)\b`,
	`\b(TransactionNotFound|InvalidTxnStatus|TransactionConflict)\b`,
)

// slowBrokerTexts matches the refusals that last while a broker is slow or frozen, although their codes are final. An
// earlier connection holds its names until its broker has noticed its end, or has lost its lease.
var slowBrokerTexts = anyOf(`is already connected`, `subscription .* has a consumer`)

func anyOf(patterns ...string) *regexp.Regexp { return regexp.MustCompile(strings.Join(patterns, "|")) }
