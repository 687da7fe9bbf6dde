package supervise

import (
	"fmt"
	"os"
	"syscall"

	passwd "github.com/moby/sys/user"

	"github.com/codepr/narwhal/fsm"
)

// becomeJobUser makes the job's user the owner of the checkout if Task.Chown is set, and switches this process to
// Task.User if that is set.
func (r *run) becomeJobUser() exitResult {
	account := &passwd.ExecUser{Uid: os.Geteuid(), Gid: os.Getegid()}
	if r.task.User != "" {
		var err error
		if account, err = lookupUser(r.task.User); err != nil {
			return configError("%s", r.unknownUserMessage(r.task.User, err))
		}
	}
	if res := r.startUserAgents(); !passed(res) {
		return res
	}
	if r.task.Chown {
		if err := r.initOwnership(user{UID: account.Uid, GID: account.Gid}); err != nil {
			return internalError("%v", err)
		}
	}
	if r.task.User == "" {
		return exitResult{status: fsm.Passed}
	}
	if err := switchUser(account); err != nil {
		return internalError("switch to user %s: %v", r.task.User, err)
	}
	r.host.env = r.envOf(account)
	return exitResult{status: fsm.Passed}
}

// lookupUser resolves a value of USER by the same rules as the engine.
func lookupUser(name string) (*passwd.ExecUser, error) {
	return passwd.GetExecUserPath(name, &passwd.ExecUser{Home: "/"}, "/etc/passwd", "/etc/group")
}

func (r *run) unknownUserMessage(name string, err error) string {
	return fmt.Sprintf("%s cannot run as USER %s: %v; add the user to the image, or use a number", r.task.where(), name, err)
}

// envOf returns the steps' common environment for a user. The engine has set HOME to root's home directory.
func (r *run) envOf(account *passwd.ExecUser) []string {
	if r.task.KeepHome || lookupEnv(r.task.Env, "HOME") != "" {
		return r.host.env
	}
	return mergeEnv(r.host.env, []string{"HOME=" + account.Home})
}

// switchUser permanently changes the user and groups of all threads. The kernel clears the capabilities when the
// process stops being root.
func switchUser(account *passwd.ExecUser) error {
	if err := syscall.Setgroups(append([]int{account.Gid}, account.Sgids...)); err != nil {
		return fmt.Errorf("set groups: %w", err)
	}
	if err := syscall.Setgid(account.Gid); err != nil {
		return fmt.Errorf("set group ID %d: %w", account.Gid, err)
	}
	if err := syscall.Setuid(account.Uid); err != nil {
		return fmt.Errorf("set user ID %d: %w", account.Uid, err)
	}
	return setNonDumpable() // the kernel resets the dumpable flag when the user changes
}
