package supervise_test

import (
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
)

func TestRequestsForIDTokensUseNoProxy(t *testing.T) {
	const show = `echo "= $no_proxy"`
	for _, c := range []struct {
		anyAudience bool
		hosts, want string
	}{{true, "a", "a,127.0.0.1"}, {true, "*", "*"}, {false, "a", "a"}} {
		for _, j := range []workflowJob{{newJob(t, show)}, newWorkflowJob(t, "\nsteps: [{run: '"+show+"'}]")} {
			j.task.Env = append(j.task.Env, "http_proxy=http://proxy.example", "no_proxy="+c.hosts)
			j.task.Credentials = &credential.Spec{AnyAudience: c.anyAudience}
			j.run(t.Context())
			j.expectPrinted(c.want)
		}
	}
}
