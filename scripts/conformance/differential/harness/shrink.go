package harness

import (
	"context"
	"slices"
)

// shrinkWidth is how many candidates are tried at once. They mostly wait.
const shrinkWidth = 4

// shrink removes steps and options for as long as the remainder still differs. differs returns the steps up to the one
// that differs, or nil. When ctx ends, shrink returns the shortest scenario so far.
func shrink(ctx context.Context, steps []Step, differs func([]Step) []Step) []Step {
	for size := max(len(steps)/2, 1); size >= 1; size /= 2 {
		steps = reduce(ctx, steps, differs, func(steps []Step) [][]Step { return withoutSteps(steps, size) })
	}
	steps = reduce(ctx, steps, differs, withoutOptions)
	return reduce(ctx, steps, differs, func(steps []Step) [][]Step { return withoutSteps(steps, 1) })
}

// reduce goes once through the candidates, and continues with each one that differs.
func reduce(ctx context.Context, steps []Step, differs func([]Step) []Step, candidates func([]Step) [][]Step) []Step {
	for next := 0; ctx.Err() == nil; {
		all := candidates(steps)
		if next >= len(all) {
			break
		}
		batch := all[next:min(next+shrinkWidth, len(all))]
		results := make([][]Step, len(batch))
		inParallel(len(batch), shrinkWidth, func(i int) { results[i] = differs(batch[i]) })
		first := slices.IndexFunc(results, func(result []Step) bool { return result != nil })
		if first < 0 {
			next += len(batch)
			continue
		}
		steps = results[first]
		next += first
	}
	return steps
}

// withoutSteps returns the scenarios that lack size adjacent steps. All of them keep the last step.
func withoutSteps(steps []Step, size int) [][]Step {
	var candidates [][]Step
	for from := 0; from < len(steps)-1; from += size {
		candidates = append(candidates, slices.Concat(steps[:from], steps[min(from+size, len(steps)-1):]))
	}
	return candidates
}

// withoutOptions returns the scenarios that lack one option.
func withoutOptions(steps []Step) [][]Step {
	var candidates [][]Step
	for i, step := range steps {
		for j, word := range step.Words {
			if isOption(word) {
				candidate := slices.Clone(steps)
				candidate[i].Words = slices.Concat(step.Words[:j], step.Words[j+1:])
				candidates = append(candidates, candidate)
			}
		}
	}
	return candidates
}
