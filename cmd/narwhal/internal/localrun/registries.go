package localrun

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/internal/localrun/dockerconfig"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

// addRegistryCredentials stores the user's `docker login` credentials for the jobs' registries as secrets of this build.
// A failure to read credentials is only printed, because the image may be public.
func (r *localRun) addRegistryCredentials(ctx context.Context, jobs []pipeline.Job) error {
	hosts := make(map[string]bool)
	for i := range jobs {
		forBuilds := buildRegistries(r.commit.Root, &jobs[i], r.cfg.Builder.RegistryMirrors)
		for _, host := range slices.Concat(sched.Registries(&jobs[i]), forBuilds) {
			hosts[host] = true
		}
	}

	docker := dockerconfig.Load()
	if allowsEngine(r.cfg.Allow) { // a docker command can name any registry
		for _, host := range docker.LoggedIn() {
			hosts[host] = true
		}
	}

	var commands []fsm.Command
	for _, host := range slices.Sorted(maps.Keys(hosts)) {
		login, err := docker.Credentials(host)
		if err != nil {
			r.out.Notef("%v", err)
		}
		if login == nil {
			continue
		}
		value, err := json.Marshal(api.Credentials{Username: login.Username, Password: login.Password})
		if err != nil {
			return err
		}
		command, err := r.setSecret(fsm.RegistrySecret(host), string(value))
		if err != nil {
			return err
		}
		commands = append(commands, command)
	}
	if len(commands) == 0 {
		return nil
	}
	_, err := r.proposer.ProposeAll(ctx, commands)
	return err
}

// buildRegistries returns the registries that a job's build steps push to, or may pull base images from, and their
// mirrors. It looks for image names in the args and the Dockerfiles, so that no credential helper is asked about an
// unrelated registry.
func buildRegistries(root string, job *pipeline.Job, mirrors []string) []string {
	hosts := job.PushRegistries()
	for _, build := range job.ImageBuilds() {
		dockerfile, _ := os.ReadFile(filepath.Join(root, build.File)) // an earlier step may generate it
		hosts = append(hosts, imagebuild.BaseRegistries(dockerfile, build.Args)...)
	}
	for _, text := range mirrors {
		if mirror, err := registry.ParseMirror(text); err == nil && slices.Contains(hosts, mirror.Registry) {
			hosts = append(hosts, mirror.Host())
		}
	}
	return hosts
}
