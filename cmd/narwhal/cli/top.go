package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/internal/durationflag"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func topCommand() *cobra.Command {
	var r remote
	var interval time.Duration
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show a live view of nodes and jobs",
		Long: `Show a live view of the nodes and of the running and queued jobs.

Press "q" to quit, "p" to pause, and the arrow keys or "j" and "k" to scroll. If
the output is not a terminal, the view is printed once.`,
		Example: `narwhal top --every 5s`,
		Args:    cobra.NoArgs,
	}
	durationflag.Var(cmd.Flags(), &interval, "every", time.Second, "refresh interval, at least 100ms")
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		interval = max(interval, 100*time.Millisecond)
		in, ok := cmd.InOrStdin().(*os.File)
		if ok && term.IsTerminal(int(in.Fd())) && r.out.Width > 0 && !r.machineReadable() {
			return r.watchTop(ctx, in, interval)
		}
		view, err := r.fetchTop(ctx)
		if err != nil {
			return err
		}
		return r.print(view, view.show)
	}))
}

// topView is the data that `narwhal top` shows.
type topView struct {
	Status api.Status `json:"status"`
	Nodes  []api.Node `json:"nodes"`
	Jobs   []api.Job  `json:"jobs"` // running jobs first, then queued jobs
}

func (r *remote) fetchTop(ctx context.Context) (view topView, err error) {
	if view.Status, err = r.client.Status(ctx); err != nil {
		return view, err
	}
	if view.Nodes, err = r.client.Nodes(ctx); err != nil {
		return view, err
	}
	view.Jobs = []api.Job{}
	for _, status := range []fsm.Status{fsm.Running, fsm.Assigned, fsm.Queued} {
		list, err := r.client.Jobs(ctx, client.Filter{Status: status, Limit: 200})
		if err != nil {
			return view, err
		}
		view.Jobs = append(view.Jobs, list.Jobs...)
	}
	return view, nil
}

func (view topView) show(w io.Writer) {
	fmt.Fprintf(w, "jobs: %d running, %d queued; %s\n",
		view.Status.Jobs.Placed, view.Status.Jobs.Queued, view.Status.Tolerance)
	if view.Status.Workers != nil {
		fmt.Fprintln(w, "workers:", describeWorkers(view.Status.Workers))
	}
	fmt.Fprintln(w)
	terminal.Row(w, "NODE", "STATE", "ROLE", "JOBS", "CPU", "MEMORY", "USED")
	for _, n := range view.Nodes {
		cpu, memory := reservedAndCapacity(n)
		terminal.Row(w, n.Name, stateCell(n), role(n), n.Jobs, cpu, memory, hostUsage(n.Used))
	}
	fmt.Fprintln(w)
	terminal.Row(w, "JOB", "NAME", "STATUS", "REPO", "NODE", "AGE", "DURATION")
	for _, j := range view.Jobs {
		node := ""
		if len(j.Attempts) > 0 && j.Status != fsm.Queued {
			node = nodeName(j)
		}
		terminal.Row(w, j.ID, j.Name, terminal.Marked(j.Status, jobStatus(&j)), j.Repo, node, terminal.Age(j.QueuedAt),
			terminal.Took(j.StartedAt, j.EndedAt))
	}
}

// Escape sequences that switch to the alternate screen, with the cursor hidden and line wrapping off, and back.
const (
	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
)

// watchTop redraws the view at each interval until the user quits. It always restores the terminal.
func (r *remote) watchTop(ctx context.Context, in *os.File, interval time.Duration) error {
	saved, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return fmt.Errorf("prepare terminal: %w", err)
	}
	defer func() { _ = term.Restore(int(in.Fd()), saved) }()
	fmt.Fprint(r.out, enterScreen)
	defer fmt.Fprint(r.out, leaveScreen)
	keys := make(chan string)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var reading sync.WaitGroup // never waited for, because the read blocks until a key is pressed
	reading.Go(func() { readKeys(ctx, in, keys) })
	tick := time.NewTicker(interval)
	defer tick.Stop()
	var view topView
	paused, scroll := false, 0
	for {
		if !paused {
			latest, err := r.fetchTop(ctx)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if isAuthError(err) {
				return err
			}
			if err == nil {
				view = latest
			}
			r.draw(view, scroll, err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			continue
		case key := <-keys:
			switch key {
			case "q", "\x03", "\x1b", "": // Ctrl-C, Escape, or end of input
				return nil
			case "p", " ":
				paused = !paused
			case "j", "\x1b[B", "\x1bOB":
				scroll = min(scroll+1, max(len(view.Jobs)-1, 0))
			case "k", "\x1b[A", "\x1bOA":
				scroll = max(scroll-1, 0)
			}
			r.draw(view, scroll, nil)
		}
	}
}

// isAuthError reports whether the token was rejected. Unlike other errors, this will not clear at the next refresh.
func isAuthError(err error) bool {
	var p *api.Problem
	return errors.As(err, &p) && (p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden)
}

// readKeys sends each key press to keys. It sends an empty string at the end of input.
func readKeys(ctx context.Context, in io.Reader, keys chan<- string) {
	buf := make([]byte, 16)
	for {
		n, err := in.Read(buf)
		typed := []string{""}
		switch {
		case err != nil || n == 0:
		case buf[0] == '\x1b': // an arrow key is a sequence of several bytes
			typed[0] = string(buf[:n])
		default:
			typed = strings.Split(string(buf[:n]), "")
		}
		for _, key := range typed {
			select {
			case keys <- key:
			case <-ctx.Done():
				return
			}
			if key == "" {
				return
			}
		}
	}
}

// draw redraws the screen, skipping the first scroll jobs. If fetchErr is not nil, it marks the view as stale.
func (r *remote) draw(view topView, scroll int, fetchErr error) {
	out, height := r.out, 24
	if file, ok := r.out.Writer.(*os.File); ok {
		if w, h, err := term.GetSize(int(file.Fd())); err == nil && w > 0 && h > 0 {
			out.Width, height = w, h
		}
	}
	view.Jobs = view.Jobs[min(scroll, len(view.Jobs)):]
	var text bytes.Buffer
	out.Writer = &text
	t := terminal.NewTable(out)
	fmt.Fprintf(t, "narwhal top   %s   q: quit  p: pause  j/k: scroll\n", time.Now().Format(time.TimeOnly))
	if fetchErr != nil {
		terminal.Row(t, terminal.Warning("no node is responding; showing the last known state"))
	}
	view.show(t)
	_ = t.Flush() // writing to a buffer cannot fail
	lines := strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
	_, _ = io.WriteString(r.out, "\x1b[H"+strings.Join(lines[:min(len(lines), height)], "\x1b[K\r\n")+"\x1b[K\x1b[J")
}
