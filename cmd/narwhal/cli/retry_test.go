package cli

import (
	"io"
	"maps"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// TestRetryInputs checks that a retry can keep, override or drop inputs, including values with several lines.
func TestRetryInputs(t *testing.T) {
	w := apitest.New(t, nil, "a")
	node := w.Nodes["a"]
	w.Must(fsm.Command{
		AddBuild: &fsm.AddBuild{
			Key: "k", Commit: fsm.Commit{Repo: "acme/api", SHA: apitest.SHA},
			Inputs: map[string]string{"target": "prod", "level": "debug"},
		},
	})
	for i, tt := range []struct {
		flags []string
		want  map[string]string
	}{
		{nil, map[string]string{"target": "prod", "level": "debug"}},
		{[]string{"--input", "target=one\ntwo"}, map[string]string{"target": "one\ntwo", "level": "debug"}},
		{[]string{"--no-inputs"}, nil},
		{[]string{"--no-inputs", "--input", "target=test"}, map[string]string{"target": "test"}},
	} {
		cmd := retryCommand()
		cmd.SetArgs(append([]string{"1", "--addr", node.Public.URL, "--token", node.Auth.Token()}, tt.flags...))
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		err := cmd.ExecuteContext(t.Context())
		b, ok := node.State().Build(fsm.BuildID(i + 2))
		if err != nil || !ok || !maps.Equal(b.Inputs, tt.want) {
			t.Errorf("flags %q: error %v, build %+v", tt.flags, err, b)
		}
	}
}
