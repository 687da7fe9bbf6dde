package pipeline

import (
	"maps"
	"testing"
)

func TestOperatorVariablesAndDefaults(t *testing.T) {
	text := []byte(`image: ${REGISTRY}/go:${TAG}
env: {TAG: "${TAG}-slim", RAW_COPY: "${RAW}"}
resources: {cpu: 3}
steps:
  - command: make
    when: {env: {REGISTRY: other}}
  - command: make test
`)
	variables := map[string]string{"REGISTRY": "r.example", "TAG": "1", "RAW": "${NOT_EXPANDED}"}
	file, err := ReadWithVariables("", text, Options{DefaultCPU: 500, DefaultMemory: 64 << 20}, variables)
	if err != nil {
		t.Fatal(err)
	}
	p, err := file.Plan(sampleFacts)
	if err != nil {
		t.Fatal(err)
	}
	job := p.Jobs[0]
	if job.Image != "r.example/go:1-slim" || job.Resources != (Resources{CPU: 3000, Memory: 64 << 20}) ||
		!maps.Equal(job.Env, map[string]string{"TAG": "1-slim", "RAW_COPY": "${NOT_EXPANDED}"}) || job.Steps[0].Skip == "" {
		t.Errorf("job %+v", job)
	}
	if _, err := Read("", text, Options{}); err == nil {
		t.Error("the file is valid without the variables")
	}
	if _, err := Read("", text, Options{IgnoreUnknownVariables: true}); err != nil {
		t.Errorf("with IgnoreUnknownVariables: %v", err)
	}
}
