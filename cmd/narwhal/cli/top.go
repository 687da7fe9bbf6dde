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
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func topCommand() *cobra.Command {
	var r remote
	var every time.Duration
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show a live view of nodes and jobs",
		Long: `Show a live view of the nodes and of the running and queued jobs.

Press "q" to quit, "p" to pause, and the arrow keys or "j" and "k" to scroll. If
the output is not a terminal, the view is printed once.`,
		Example: `narwhal top --every 5s`,
		Args:    cobra.NoArgs,
	}
	cmd.Flags().DurationVar(&every, "every", time.Second, "refresh interval, at least 100ms")
	return r.reads(r.command(cmd, func(ctx context.Context, _ []string) error {
		every = max(every, 100*time.Millisecond)
		in, ok := cmd.InOrStdin().(*os.File)
		if ok && term.IsTerminal(int(in.Fd())) && r.out.Width > 0 && !r.data() {
			return r.watchTop(ctx, in, every)
		}
		p, err := r.glance(ctx)
		if err != nil {
			return err
		}
		return r.print(p, p.show)
	}))
}

// picture is how the cluster stands.
type picture struct {
	Status api.Status `json:"status"`
	Nodes  []api.Node `json:"nodes"`
	Jobs   []api.Job  `json:"jobs"` // that run, then those that wait for a node
}

func (r *remote) glance(ctx context.Context) (p picture, err error) {
	if p.Status, err = r.client.Status(ctx); err != nil {
		return p, err
	}
	if p.Nodes, err = r.client.Nodes(ctx); err != nil {
		return p, err
	}
	p.Jobs = []api.Job{}
	for _, status := range []fsm.Status{fsm.Running, fsm.Assigned, fsm.Queued} {
		list, err := r.client.Jobs(ctx, client.Filter{Status: status, Limit: 200})
		if err != nil {
			return p, err
		}
		p.Jobs = append(p.Jobs, list.Jobs...)
	}
	return p, nil
}

func (p picture) show(w io.Writer) {
	fmt.Fprintf(w, "%d jobs run, %d wait for a node; %s\n", p.Status.Jobs.Placed, p.Status.Jobs.Queued, p.Status.Tolerance)
	fmt.Fprintln(w)
	terminal.Row(w, "NODE", "STATE", "ROLE", "JOBS", "CPU", "MEMORY", "USED")
	for _, n := range p.Nodes {
		cpu, memory := offer(n)
		terminal.Row(w, n.Name, stateCell(n), role(n), n.Jobs, cpu, memory, used(n.Used))
	}
	fmt.Fprintln(w)
	terminal.Row(w, "JOB", "NAME", "STATUS", "REPO", "NODE", "AGE", "TOOK")
	for _, j := range p.Jobs {
		node := ""
		if len(j.Attempts) > 0 && j.Status != fsm.Queued {
			node = nodeOf(j)
		}
		terminal.Row(w, j.ID, j.Name, terminal.Marked(j.Status, jobStatus(&j)), j.Repo, node, terminal.Age(j.QueuedAt), terminal.Took(j.StartedAt, j.EndedAt))
	}
}

// What is sent to a terminal: another page without a cursor and without lines that go on
// in the next, and the way back.
const (
	enterPage = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	leavePage = "\x1b[?7h\x1b[?25h\x1b[?1049l"
)

// watchTop draws the picture anew until it is left. The terminal is as it was then,
// whatever has ended it.
func (r *remote) watchTop(ctx context.Context, in *os.File, every time.Duration) error {
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return fmt.Errorf("prepare terminal: %w", err)
	}
	defer func() { _ = term.Restore(int(in.Fd()), before) }()
	fmt.Fprint(r.out, enterPage)
	defer fmt.Fprint(r.out, leavePage)
	keys := make(chan string)
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	var reading sync.WaitGroup // never waited for: a terminal is read until a key is pressed
	reading.Go(func() { readKeys(ctx, in, keys) })
	tick := time.NewTicker(every)
	defer tick.Stop()
	var p picture
	held, from := false, 0
	for {
		if !held {
			now, err := r.glance(ctx)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if refused(err) {
				return err
			}
			if err == nil {
				p = now
			}
			r.draw(p, from, err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			continue
		case key := <-keys:
			switch key {
			case "q", "\x03", "\x1b", "": // Ctrl-C, Escape, and the terminal's end
				return nil
			case "p", " ":
				held = !held
			case "j", "\x1b[B", "\x1bOB":
				from = min(from+1, max(len(p.Jobs)-1, 0))
			case "k", "\x1b[A", "\x1bOA":
				from = max(from-1, 0)
			}
			r.draw(p, from, nil)
		}
	}
}

// refused tells a token that is not good, or not for this, from a cluster that may answer
// the next time.
func refused(err error) bool {
	var p *api.Problem
	return errors.As(err, &p) && (p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden)
}

// readKeys hands on what is typed, a key each; an empty one is the end.
func readKeys(ctx context.Context, in io.Reader, keys chan<- string) {
	buf := make([]byte, 16)
	for {
		n, err := in.Read(buf)
		typed := []string{""}
		switch {
		case err != nil || n == 0:
		case buf[0] == '\x1b': // an arrow is several bytes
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

// draw fills the page, without its first jobs.
func (r *remote) draw(p picture, from int, wrong error) {
	out, height := r.out, 24
	if file, ok := r.out.Writer.(*os.File); ok {
		if w, h, err := term.GetSize(int(file.Fd())); err == nil && w > 0 && h > 0 {
			out.Width, height = w, h
		}
	}
	p.Jobs = p.Jobs[min(from, len(p.Jobs)):]
	var text bytes.Buffer
	out.Writer = &text
	t := terminal.NewTable(out)
	fmt.Fprintf(t, "narwhal top   %s   q leaves, p holds, j and k scroll\n", time.Now().Format(time.TimeOnly))
	if wrong != nil {
		terminal.Row(t, terminal.Warning("no node answers: this is how it stood"))
	}
	p.show(t)
	_ = t.Flush() // to memory
	lines := strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
	_, _ = io.WriteString(r.out, "\x1b[H"+strings.Join(lines[:min(len(lines), height)], "\x1b[K\r\n")+"\x1b[K\x1b[J")
}
