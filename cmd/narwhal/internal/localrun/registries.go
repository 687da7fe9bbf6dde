package localrun

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/internal/localrun/dockerconfig"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/lib/textfile"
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
		source := regexp.MustCompile(`(?im)(?:^\W*FROM\s+(?:--\S+\s+)*|\bfrom=|^\s*ARG\s+\w+=)["']?([\w.:/-]+)`)
		names := slices.Collect(maps.Values(build.Args))
		for _, match := range source.FindAllStringSubmatch(string(textfile.Decode(dockerfile)), -1) {
			names = append(names, match[1])
		}
		hosts = append(hosts, "docker.io")
		host := regexp.MustCompile(`^([a-z0-9-]+(\.[a-z0-9-]+)*:\d+|([a-z0-9-]+\.)+[a-z]+|(\d+\.){3}\d+)$`)
		for _, name := range names {
			if first, _, _ := strings.Cut(name, "/"); host.MatchString(first) {
				hosts = append(hosts, first)
			}
		}
	}
	for _, text := range mirrors {
		if mirror, err := registry.ParseMirror(text); err == nil && slices.Contains(hosts, mirror.Registry) {
			host, _, _ := strings.Cut(mirror.Location, "/")
			hosts = append(hosts, host)
		}
	}
	return hosts
}
