package plan

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

const anyAudience = "ID tokens for any audience"

func requests(j pipeline.Job) string { return j.Credentials.String() }

func TestCredentials(t *testing.T) {
	for _, c := range []struct{ workflow, job, want string }{
		{"", "", ""},
		{"permissions: {}", "", "forge *: none"},
		{"permissions: read-all", "", "forge *: read"},
		{"permissions: write-all", "", "forge *: write; " + anyAudience},
		{"permissions: {id-token: write}", "", "forge *: none; " + anyAudience},
		{"permissions: {id-token: write}", "permissions: {issues: write},", "forge issues: write"},
		{"", "permissions: {id-token: read},", "forge *: none"},
		{"enable-openid-connect: true", "", anyAudience},
		{"enable-openid-connect: true", "enable-openid-connect: false,", ""},
		{"permissions: read-all", "enable-openid-connect: true,", "forge *: read; " + anyAudience},
	} {
		in := push(files{"ci.yml": c.workflow + "\n" + file("push", "a: {"+c.job+" RUNS}")})
		if got := each(runnable(t, in), requests); got != c.want {
			t.Errorf("%s and %s: got %q, want %q", c.workflow, c.job, got, c.want)
		}
	}
}

// Each case calls lib.yml through middle.yml, which has no permissions of its own. The job "late" is a placeholder.
func TestCalledWorkflowHasAtMostTheCredentialsOfItsCaller(t *testing.T) {
	for _, c := range []struct{ caller, called, want, warning string }{
		{"permissions: {contents: write, id-token: write}", "", "forge contents: write; " + anyAudience, ""},
		{"permissions: write-all", "permissions: {issues: read}", "forge issues: read", ""},
		{"enable-openid-connect: true", "", anyAudience, ""},
		{"enable-openid-connect: true\npermissions: {}", "", "forge *: none; " + anyAudience, ""},
		{"", "permissions: {id-token: write}", "forge *: none", "gets no ID tokens"},
		{"permissions: read-all", "enable-openid-connect: true", "forge *: read", "gets no ID tokens"},
	} {
		in := push(files{
			"ci.yml":     c.caller + "\n" + file("push", "a: {uses: ./.github/workflows/middle.yml}"),
			"middle.yml": file("workflow_call", "b: {uses: ./.github/workflows/lib.yml}"),
			"lib.yml": c.called + "\n" +
				file("workflow_call", "first: {RUNS}", `late: {needs: first, if: "needs.first.outputs.x", RUNS}`),
		})
		jobs := runnable(t, in)
		jobs = append(jobs, followUp(t, in, jobs[1], jobspec.Succeeded, passed("a/b/first", "x", "1"))...)
		for _, j := range jobs {
			if got := requests(j); got != c.want || len(jobs) != 3 {
				t.Errorf("%s calls %s: %s has %q, want %q", c.caller, c.called, j.Name, got, c.want)
			}
		}
		if warnings := mustPlan(t, in).Warnings.Error(); !strings.Contains(warnings, c.warning) {
			t.Errorf("%s calls %s: the warnings are %q", c.caller, c.called, warnings)
		}
	}
}
