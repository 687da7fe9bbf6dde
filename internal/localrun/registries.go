package main

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/dockerconfig"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

// signIn keeps, for this build, what docker has to show the registries of the jobs'
// images. One that can't be asked may still give them to everybody.
func (l *laptop) signIn(ctx context.Context, jobs []pipeline.Job) error {
	hosts := make(map[string]bool)
	for i := range jobs {
		for _, host := range sched.Registries(&jobs[i]) {
			hosts[host] = true
		}
	}
	docker := dockerconfig.Load()
	var commands []fsm.Command
	for _, host := range slices.Sorted(maps.Keys(hosts)) {
		found, err := docker.Credentials(host)
		if err != nil {
			l.printer.say("%v", err)
		}
		if found == nil {
			continue
		}
		text, err := json.Marshal(api.Credentials{Username: found.Username, Password: found.Password})
		if err != nil {
			return err
		}
		name := fsm.RegistrySecret(host)
		sealed, err := l.box.Seal("", name, string(text))
		if err != nil {
			return err
		}
		commands = append(commands, fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Name: name, Sealed: sealed, By: "you", At: time.Now().UTC()}}})
	}
	if len(commands) == 0 {
		return nil
	}
	_, err := l.proposer.ProposeAll(ctx, commands)
	return err
}
