package sqs

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/sigv4"
)

// kind is an error of SQS. JSON clients get its shape, and in a header its code; Query clients get the code.
type kind struct {
	shape, code string
	status      int
}

// oldPrefix is that of the codes of several errors.
const oldPrefix = "AWS.SimpleQueueService."

// The errors of SQS, as its API model has them, and those of all AWS services.
var (
	batchIDsNotDistinct  = kind{"BatchEntryIdsNotDistinct", oldPrefix + "BatchEntryIdsNotDistinct", 400}
	batchTooLong         = kind{"BatchRequestTooLong", oldPrefix + "BatchRequestTooLong", 400}
	emptyBatch           = kind{"EmptyBatchRequest", oldPrefix + "EmptyBatchRequest", 400}
	invalidBatchID       = kind{"InvalidBatchEntryId", oldPrefix + "InvalidBatchEntryId", 400}
	tooManyEntries       = kind{"TooManyEntriesInBatchRequest", oldPrefix + "TooManyEntriesInBatchRequest", 400}
	queueDoesNotExist    = kind{"QueueDoesNotExist", oldPrefix + "NonExistentQueue", 400}
	queueNameExists      = kind{"QueueNameExists", "QueueAlreadyExists", 400}
	invalidAttributeName = kind{"InvalidAttributeName", "InvalidAttributeName", 400}
	invalidAttribute     = kind{"InvalidAttributeValue", "InvalidAttributeValue", 400}
	invalidContents      = kind{"InvalidMessageContents", "InvalidMessageContents", 400}
	invalidReceipt       = kind{"ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 400}
	resourceNotFound     = kind{"ResourceNotFoundException", "ResourceNotFoundException", 404}
	requestThrottled     = kind{"RequestThrottled", "RequestThrottled", 403}

	invalidParameter = kind{"InvalidParameterValueException", "InvalidParameterValue", 400}
	missingParameter = kind{"MissingRequiredParameterException", "MissingParameter", 400}
	malformed        = kind{"SerializationException", "MalformedQueryString", 400}
	unknownAction    = kind{"UnknownOperationException", "InvalidAction", 400}
	noAction         = kind{"UnknownOperationException", "UnknownOperationException", 404}
	accessDenied     = kind{"AccessDeniedException", "AccessDenied", 403}
	badSignature     = kind{"InvalidSignatureException", "SignatureDoesNotMatch", 403}
	unavailable      = kind{"ServiceUnavailableException", "ServiceUnavailable", 503}
	internalFailure  = kind{"InternalFailure", "InternalFailure", 500}
)

// fault is an error that is told to the client.
type fault struct {
	kind
	message string
}

func (f *fault) Error() string { return f.message }

func (k kind) errorf(format string, args ...any) *fault {
	return &fault{k, fmt.Sprintf(format, args...)}
}

// bySender says whose fault it is: the client's, or else the server's, so that the client tries again.
func (k kind) bySender() bool { return k.status < http.StatusInternalServerError }

func missing(parameter string) *fault {
	return missingParameter.errorf("The request must contain the parameter %s.", parameter)
}

func invalidValue(value any, parameter, reason string) *fault {
	return invalidParameter.errorf("Value %v for parameter %s is invalid. Reason: %s", value, parameter, reason)
}

// is says whether an error is of that kind.
func (k kind) is(err error) bool { return err != nil && toFault(err).kind == k }

// toFault is the table from the broker's errors to those of SQS.
func toFault(err error) *fault {
	var f *fault
	if errors.As(err, &f) {
		return f
	}
	if plain, ok := errors.AsType[*plainTopicError](err); ok {
		return queueDoesNotExist.errorf("The specified queue does not exist: %v", plain)
	}
	if errors.As(err, new(sigv4.Error)) {
		return badSignature.errorf("%v", err)
	}
	code := api.CodeOf(err)
	switch code {
	case api.CodeUnknownTopicOrPartition, api.CodeUnknownGroup:
		return queueDoesNotExist.errorf("The specified queue does not exist.")
	case api.CodeTopicNotAuthorized, api.CodeGroupNotAuthorized, api.CodeClusterNotAuthorized:
		return accessDenied.errorf("%v", err)
	case api.CodeAuthenticationFailed:
		return badSignature.errorf("%v", err)
	case api.CodeThrottled:
		return requestThrottled.errorf("%v", err)
	case api.CodeInvalidRequest, api.CodeInvalidConfig, api.CodeInvalidTopic, api.CodeMessageTooLarge,
		api.CodeInvalidRecord, api.CodePolicyViolation:
		return invalidParameter.errorf("%v", err)
	}
	if code.Retriable() {
		return unavailable.errorf("%v", err)
	}
	return internalFailure.errorf("%v", err)
}

// blame says whose fault it is, in the words of the Query protocol.
func (f *fault) blame() string {
	if f.bySender() {
		return "Sender"
	}
	return "Receiver"
}
