package plan

import "testing"

func TestTitleKeepsOnlyTheJoinersOfEmoji(t *testing.T) {
	jobs := runnable(t, ci(`a: {name: "👩\u200d💻 Re\u200dview\u202e", RUNS}`))
	equal(t, each(jobs, title), "👩\u200d💻 Review")
}
