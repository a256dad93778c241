package kafka

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/properties"
)

// fetchComplete fetches records, and adds the text headers of properties that other protocols have stored in their own
// formats. A mirror gets the stored bytes.
func (s *service) fetchComplete(ctx context.Context, asked api.FetchRequest) ([]api.FetchResult, error) {
	results, err := s.fetchRecords(ctx, asked)
	if err == nil && s.caller.ClientID != mirror.ClientID && completeBatches(results) {
		trimBatches(results, asked.MaxBytes)
	}
	return results, err
}

// completeBatches reports whether any batch has grown.
func completeBatches(results []api.FetchResult) (grown bool) {
	for i := range results {
		stored := results[i].Batches
		for j, batch := range stored {
			complete := properties.CompleteBatch(batch)
			if len(complete) == len(batch) {
				continue
			}
			if &results[i].Batches[0] == &stored[0] { // other readers may share the list
				results[i].Batches = slices.Clone(stored)
			}
			results[i].Batches[j] = complete
			grown = true
		}
	}
	return grown
}

// trimBatches leaves the batches beyond a size to the next fetch. As in any fetch, the first may be larger.
func trimBatches(results []api.FetchResult, maxBytes int) {
	total := 0
	for i := range results {
		for j, batch := range results[i].Batches {
			if total > 0 && total+len(batch) > maxBytes {
				results[i].Batches = results[i].Batches[:j]
				break
			}
			total += len(batch)
		}
	}
}
