package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestObstacles(t *testing.T) {
	const ci = ".github/workflows/ci.yml"
	const ubuntu = "runs-on: ubuntu-latest, "
	for _, test := range []struct{ job, setting, value, want string }{
		{job: ubuntu + "steps: [{run: sudo systemctl start mysql}]", want: `ci.yml:2:.*"systemctl" needs systemd`},
		{job: ubuntu + "steps: [{uses: ./server}]", want: `server/action.yml:1:.*"systemctl" needs systemd`},
		{job: "runs-on: macos-latest, steps: [{run: sudo sysctl -w a=1}]"},
		{job: ubuntu + "steps: [{run: vagrant up}]", want: `"vagrant up" needs virtual machines`},
		{job: ubuntu + "steps: [{run: vagrant up}]", setting: "runs-on", value: "job=ci/a skip"},
		{job: ubuntu + "container: {image: a, options: --device /dev/kvm}, steps: [{run: vagrant up}]"},
		{job: ubuntu + "steps: [{run: sudo go test ./...}]", want: `"sudo go test" .* raw sockets`},
		{job: ubuntu + "permissions: {id-token: write}, steps: [{run: uv publish}]", want: `"uv publish" sends an ID token`},
		{job: ubuntu + "steps: [{run: uv publish}]"},
		{job: ubuntu + "steps: [{run: docker run --privileged a}]", setting: "capabilities", value: "engine", want: "--privileged"},
		{job: ubuntu + "steps: [{run: docker run --privileged a}]", setting: "capabilities", value: "docker"},
		{job: ubuntu + "steps: [{run: helm lint}]", want: `"helm" is on GitHub's runners`},
		{job: ubuntu + "steps: [{run: helm lint}]", setting: "runs-on", value: "ubuntu-* image=own"},
		{job: ubuntu + "container: own, steps: [{run: helm lint}]"},
	} {
		files := tree{
			ci:                  "on: push\njobs: {a: {" + test.job + "}}",
			"server/action.yml": "runs: {using: composite, steps: [{run: systemctl start a, shell: sh}]}",
		}
		settings := Settings{}
		if test.setting != "" {
			settings[test.setting] = test.value
		}

		errs, warnings, err := Check(files, Workflow, []pipeline.Document{{Path: ci, Data: []byte(files[ci])}}, settings)
		if err != nil || len(errs) > 0 {
			t.Fatalf("%s: %v %v", test.job, err, errs)
		}

		warnings = slices.DeleteFunc(warnings, func(e pipeline.Error) bool { return !strings.HasPrefix(e.Message, `"`) })
		got := fmt.Sprint([]pipeline.Error(warnings))
		if (len(warnings) > 0) != (test.want != "") || !regexp.MustCompile(test.want).MatchString(got) {
			t.Errorf("%s with %v: got %s, want %q", test.job, settings, got, test.want)
		}
	}
}
