package supervise

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/apiproxy"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// startAPIProxy sets r.apiProxy, unless the job has no URL of an API. The caller calls stop after the last step.
func (r *run) startAPIProxy(services *actionServices) (stop func()) {
	job := r.task.runtime()
	github := job.Contexts.Get("github")
	api, err := url.Parse(github.Get("api_url").String())
	if err != nil || api.Host == "" {
		return func() {}
	}

	runID, _ := strconv.ParseUint(github.Get("run_id").String(), 10, 64) // the node has formatted it
	listsActions := r.task.Credentials.ForgePermissions()[credential.ActionsScope] > credential.None
	var merge string
	if strings.HasPrefix(github.Get("ref").String(), "refs/pull/") { // a merged one has the ref of its base
		merge = github.Get("sha").String()
	}

	r.apiProxy = apiproxy.New(apiproxy.Config{
		Merge: merge, Head: github.Get("event", "pull_request", "head", "sha").String(),
		API: api, Repository: github.Get("repository").String(), RunID: runID, Temp: job.Temp,
		AllSteps: listsActions && !r.mayStartContainers(), HasToken: r.task.SecretValues[credential.ForgeTokenName] != "",
		Call: r.node.CallAPI, DownloadURL: services.downloadURL, Mask: r.mask, Printf: r.log.Printf,
		FallbackRoots: r.nodeRoots, IsToken: r.isForgeToken, Server: github.Get("server_url").String(),
	})
	return r.apiProxy.Close
}

func (r *run) mayStartContainers() bool {
	docker := r.task.runtime().Docker
	return docker.Socket != "" || docker.Expected || docker.Shared == nil && r.host.lookShell("docker", r.host.env) != ""
}

// nodeRoots returns the root certificates of the node's host, or nil.
func (r *run) nodeRoots(ctx context.Context) []byte {
	response, err := r.node.Lookup(ctx, channel.Request{Op: channel.FetchRoots})
	if err != nil {
		return nil
	}

	roots, _ := channel.ReadJSON[[]byte](r.node.In, response.File) // the request to the forge reports their lack
	return roots
}

// withAPIProxy returns the variables of a script or an action, with those that direct it to the API of narwhal's runs.
func (r *run) withAPIProxy(ctx context.Context, p steps.Process) ([]string, error) {
	if r.apiProxy == nil || p.Build != nil && p.Build.Program == nil {
		return p.Env, nil
	}

	extra, err := r.apiProxy.Env(ctx, apiproxy.Step{Command: p.Command, Env: p.Env, OwnImage: p.Container != ""})
	return mergeEnv(p.Env, extra), err
}

// downloadURL is apiproxy.Config.DownloadURL.
func (s *actionServices) downloadURL(ctx context.Context, a channel.Artifact, file string) (string, error) {
	server, err := s.start(ctx)
	if err != nil {
		return "", err
	}
	return server.DownloadURL(ctx, a, file)
}
