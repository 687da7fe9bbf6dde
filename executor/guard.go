package executor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/codepr/narwhal/supervise"
)

// charge is what a guard looks after: an attempt of the process executor that must not
// run twice at a time. Its steps are narwhal's children, and would go on when that is
// killed or frozen.
type guardedAttempt struct {
	Marks   []string      `json:"marks"` // of its processes' environment
	Journal string        `json:"journal"`
	Groups  []string      `json:"groups"` // folders of its control groups
	Lease   string        `json:"lease"`
	Grace   time.Duration `json:"grace"` // in which narwhal ends it, where it can
}

// guardAgain is how often a guard ends what still comes after the lease's end.
const guardKillInterval = 200 * time.Millisecond

// Guard is a process of its own. It reads from in what to look after, and ends what is
// left of that when in does, as it will with the narwhal that holds its other end; or
// before, when the node's lease has run out.
func Guard(ctx context.Context, in io.Reader) error {
	var c guardedAttempt
	if err := json.NewDecoder(in).Decode(&c); err != nil {
		return fmt.Errorf("guard: %w", err)
	}
	if len(c.Marks) < len(identityVars) {
		return errors.New("guard: no attempt is named") // every process would be one's
	}
	// A signal to narwhal's group is for narwhal, which ends its jobs in order.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, in)
	})
	if supervise.LeaseEnd(ctx, c.Lease) {
		for sleep(ctx, c.Grace); ctx.Err() == nil; sleep(ctx, guardKillInterval) {
			if err := c.kill(); err != nil {
				return err
			}
		}
	}
	return c.kill()
}

// end kills all that is the attempt's.
func (c *guardedAttempt) kill() error {
	records, err := supervise.ReadJournal(c.Journal)
	for _, dir := range c.Groups {
		killGroup(dir)
	}
	marked, recorded := supervise.Marked(c.Marks), supervise.Recorded(records)
	_, killErr := supervise.KillAll(func(p supervise.Proc) bool { return marked(p) || recorded(p) })
	return errors.Join(err, killErr)
}

// guard starts the guard of an attempt that needs one, before its first step. release
// ends it, when nothing of the attempt runs.
func (p *Process) startGuard(t Task, marks, groups []string) (release func(), err error) {
	if t.FenceGrace == 0 || p.cfg.Binary == "" {
		return func() {}, nil
	}
	request, err := json.Marshal(guardedAttempt{Marks: marks, Journal: t.journal(), Groups: groups, Lease: p.cfg.Lease, Grace: t.FenceGrace})
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(p.cfg.Binary, "supervise", "--guard", t.Dir)
	cmd.Env, cmd.Dir = []string{}, "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // what ends narwhal's session is not to end it
	pipe, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start its guard: %w", err)
	}
	release = func() {
		_ = pipe.Close()
		if err := cmd.Wait(); err != nil {
			p.log.Warn("an attempt's guard failed", "attempt", t.Ref.String(), "error", err)
		}
	}
	if _, err := pipe.Write(request); err != nil {
		release()
		return nil, fmt.Errorf("tell its guard: %w", err)
	}
	return release, nil
}

// Renew lets attempts with a FenceGrace go on until then, also where this process is
// frozen.
func (p *Process) Renew(until time.Time) error {
	lease, err := p.lease()
	if err != nil {
		return err
	}
	return lease.Renew(until)
}
