package plan

import (
	"testing"

	"github.com/codepr/narwhal/internal/workflow"
)

func TestForgejoServiceCommand(t *testing.T) {
	jobs := runnable(t, ci("a: {RUNS, services: {db: {image: redis, cmd: [sh, -c, 'a b']}}}"))
	equal(t, jobs[0].Services[0].Command, []string{"sh", "-c", "a b"})
}

func TestSecretInStepCondition(t *testing.T) {
	refs := programReferences(&workflow.Program{Steps: []workflow.Step{{If: "secrets.KEY != ''"}}})
	equal(t, storedSecrets(refs, nil).names, []string{tokenSecret, "KEY"})
}
