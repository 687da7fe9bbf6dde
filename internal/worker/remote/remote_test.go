package remote

import (
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestUnusedPermissions(t *testing.T) {
	type list = pipeline.Allowlist
	var many list
	for i := range 65 {
		many = append(many, fmt.Sprint("volumes=/data/", i))
	}
	for name, c := range map[string]struct{ offered, ofToken, want list }{
		"not in the token": {list{"docker", "gpus"}, list{"gpus"}, list{"docker"}},
		"other path":       {list{"volumes=/a"}, list{"volumes=/b"}, list{"volumes=/a"}},
		"narrower token":   {list{"volumes=/a"}, list{"volumes=/a/b:ro"}, nil},
		"wider token":      {list{"volumes=/a/b:ro"}, list{"docker", "volumes=/a"}, nil},
		"too many":         {many, list{"volumes=/data"}, many[64:]},
	} {
		if got := unusedPermissions(c.offered, c.ofToken); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
