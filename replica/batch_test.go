package replica

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestProposeBatchKeepsOrder(t *testing.T) {
	l := &memoryLog{}
	run(t, l, func(ctx context.Context, p *Proposer) {
		large, tooLarge := strings.Repeat("r", maxEntry*2/3), strings.Repeat("r", maxEntry)
		commands := []fsm.Command{
			addBuild(1, "r"), addBuild(2, large), addBuild(3, large), addBuild(4, "r"), addBuild(5, tooLarge), addBuild(6, "r"),
		}
		var builds []fsm.BuildID
		for len(builds) < len(commands) {
			results, err := p.ProposeBatch(ctx, commands[len(builds):])
			if err != nil || len(results) == 0 {
				t.Fatal(results, err)
			}
			for _, r := range results {
				if errors.Is(r.Err, fsm.ErrTooLarge) != (len(builds) == 4) {
					t.Errorf("command %d: %v", len(builds)+1, r.Err)
				}
				builds = append(builds, r.Build)
			}
		}
		if !slices.Equal(builds, []fsm.BuildID{1, 2, 3, 4, 0, 5}) || !slices.Equal(l.entries, []int{2, 2, 1}) {
			t.Errorf("builds %v in entries of %v commands", builds, l.entries)
		}
	})
}
