package lint

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestDockerSteps(t *testing.T) {
	const build = "uses: docker/build-push-action@v6, with: "
	files := tree{
		"script/action.yml": "runs:\n  using: composite\n  steps: [{run: docker build ., shell: sh}]",
		"built/action.yml":  "runs: {using: docker, image: Dockerfile}",
		"pulled/action.yml": "runs: {using: docker, image: 'docker://alpine'}",
	}
	for _, tt := range []struct{ keys, err, warning string }{
		{keys: "steps: [{uses: docker/setup-buildx-action@v3}, {" + build + "{push: true, tags: '${{ github.sha }}'}}]"},
		{keys: "steps: [{" + build + "{load: '${{ github.head_ref != 0 }}'}}]"},
		{keys: "steps: [{uses: 'docker://alpine:3'}, {uses: ./pulled}, {run: docker login}]"},
		{keys: "steps: [{uses: ./script}, {" + build + "{load: true}}], env: {DOCKER_HOST: 'tcp://a:2375'}"},
		{keys: "steps: [{run: docker run a}, {run: docker run b}]", warning: "capability engine"},
		{keys: "steps: [{uses: ./script}]", warning: "capability engine"},
		{keys: "steps: [{uses: docker/bake-action@v6}]", warning: "capability engine"},
		{keys: "steps: [{" + build + "{ssh: default}}]", warning: `"ssh" needs a Docker engine`},
		{keys: "steps: [{uses: ./built}]", warning: "capability image-build"},
		{keys: "steps: [{" + build + "{push: true}}]", err: `set the input "tags"`},
		{keys: "steps: [{uses: docker/build-push-action@v1, with: {repository: acme/api}}]", err: "version 1"},
		{keys: "steps: [{" + build + "{repository: acme/api, tags: acme/api, push: true}}]"},
		{keys: "steps: [{" + build + "{tags: acme/API}}]", err: "not a valid image name"},
		{keys: "steps: [{uses: 'docker://a b'}]", err: "image"},
	} {
		file := pipeline.Document{Path: ".github/workflows/ci.yml", Data: []byte("on: push\njobs: {a: {runs-on: linux, " + tt.keys + "}}")}
		errs, warnings, _ := Check(files, Workflow, []pipeline.Document{file}, nil)
		matches := func(got pipeline.Errors, want string) bool {
			return len(got) == 0 && want == "" || len(got) == 1 && want != "" && strings.Contains(got[0].Message, want)
		}
		if !matches(errs, tt.err) || !matches(warnings, tt.warning) {
			t.Errorf("%s: got the errors %v and the warnings %v", tt.keys, errs, warnings)
		}
	}
}
