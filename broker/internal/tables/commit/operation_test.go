package commit

import "testing"

func TestTheOperationSaysWhatACommitDoes(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.start()
		for _, step := range []struct {
			operation string
			changes   []string
		}{
			{"append", []string{"a v=1", "b v=1", "c v=1", "d v=1"}},
			{"delete", []string{"a"}},
			{"overwrite", []string{"b v=2"}},
			{"delete", []string{"b"}}, // It removes a whole file.
			{"delete", []string{"c v=2", "c"}},
			{"append", []string{"e v=1", "e"}},
			{"overwrite", []string{"f v=1", "f v=2"}}, // A reader of appends would get both rows.
		} {
			w.put(0, step.changes...)
			w.pass(interval)
			w.expectSummary("operation", step.operation)
		}
		w.expectLatest("d v=1", "f v=2")
	})
}
