package main

import (
	"context"
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

func TestDeleteAllRepeatsFaultsOfTheServer(t *testing.T) {
	for _, c := range []struct {
		failures int
		bySender bool
		want     string // the entries of each request, and the error
	}{
		{0, false, "[a b] <nil>"},
		{2, false, "[a b b b] <nil>"},
		{3, false, "[a b b b] deleting a message: failed"},
		{1, true, "[a b] deleting a message: failed"},
	} {
		var sent []string
		failures := c.failures
		server := func(
			_ context.Context, req *sqs.DeleteMessageBatchInput, _ ...func(*sqs.Options),
		) (*sqs.DeleteMessageBatchOutput, error) {
			for _, e := range req.Entries {
				sent = append(sent, *e.Id)
			}
			out := &sqs.DeleteMessageBatchOutput{}
			if failures > 0 {
				failures--
				out.Failed = []types.BatchResultErrorEntry{{Id: new("b"), SenderFault: c.bySender, Message: new("failed")}}
			}
			return out, nil
		}
		err := deleteAll(t.Context(), server,
			&sqs.DeleteMessageBatchInput{Entries: []types.DeleteMessageBatchRequestEntry{{Id: new("a")}, {Id: new("b")}}})
		if got := fmt.Sprintf("%v %v", sent, err); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
