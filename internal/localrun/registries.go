package localrun

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/dockerconfig"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

// addRegistryCredentials stores the user's `docker login` credentials for the jobs' registries as secrets of this build.
// A failure to read credentials is only printed, because the image may be public.
func (r *localRun) addRegistryCredentials(ctx context.Context, jobs []pipeline.Job) error {
	hosts := make(map[string]bool)
	for i := range jobs {
		for _, host := range sched.Registries(&jobs[i]) {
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
