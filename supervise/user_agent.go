package supervise

import (
	"os"
	"slices"
	"syscall"

	passwd "github.com/moby/sys/user"

	"github.com/codepr/narwhal/fsm"
)

// startUserAgents runs StepContainer in this container for each distinct Step.User. The supervisor must still be root.
// An agent exits when the supervisor disconnects.
func (r *run) startUserAgents() exitResult {
	started := make(map[string]bool)
	for i := range r.task.Steps {
		step := &r.task.Steps[i]
		if step.User == "" || started[step.Satellite] {
			continue
		}
		started[step.Satellite] = true
		account, err := lookupUser(step.User)
		if err != nil {
			return configError("step %s: %s", r.label(i), r.unknownUserMessage(step.User, err))
		}
		if err := r.startUserAgent(step.Satellite, account); err != nil {
			return internalError("step %s: start a process as user %s: %v", r.label(i), step.User, err)
		}
	}
	return exitResult{status: fsm.Passed}
}

func (r *run) startUserAgent(name string, account *passwd.ExecUser) error {
	self, err := ownCommand()
	if err != nil {
		return err
	}
	credential := &syscall.Credential{Uid: uint32(account.Uid), Gid: uint32(account.Gid)}
	for _, group := range append([]int{account.Gid}, account.Sgids...) {
		credential.Groups = append(credential.Groups, uint32(group))
	}
	env := r.envOf(account)
	if account.Uid != 0 { // if the job sets USER itself, each request restores it
		env = slices.DeleteFunc(slices.Clone(env), func(entry string) bool { return entry == "USER=root" })
	}
	// The launcher reaps the agent, so nothing needs to wait for it.
	_, _, err = r.host.launcher.start(append(self, "supervise", "--satellite", name, r.dir), &syscall.ProcAttr{
		Env: env, Files: []uintptr{os.Stdin.Fd(), os.Stderr.Fd(), os.Stderr.Fd()},
		Sys: &syscall.SysProcAttr{Credential: credential, Setsid: true},
	})
	return err
}
