package executor

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestNewNamespacesPreventsReuse(t *testing.T) {
	var s attemptSetup
	s.t.Work.Spec = &pipeline.Job{}

	for _, always := range []bool{false, true} {
		d := &Docker{cfg: DockerConfig{WarmDir: "warm", NewNamespaces: always}}
		if d.reusesNamespace(&s) == always {
			t.Errorf("with NewNamespaces = %t, the job reuses a namespace = %[1]t", always)
		}
	}
}
