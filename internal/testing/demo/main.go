// Command demo runs three nodes on this host. They build a small Go project and twenty short jobs while the leader
// is killed. It fails if a build is lost or duplicated.
//
// With KEEP=1 the cluster stays up. With SELF=1 it builds this repository instead of the small project, and fails if
// Docker is not available.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const smallBuilds = 20

const smallPipeline = `name: small
image: narwhal/busybox:test
resources: {cpu: 250m, memory: 64Mi}
steps:
  - name: work
    command: sleep 1
  - name: list
    command: ls -l
`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// demo is the state of a running demo.
type demo struct {
	cluster *testcluster.Cluster
	client  *client.Client
	binary  string
	dir     string
	docker  bool
	self    bool // build this repository
	ids     []fsm.BuildID
}

func run(ctx context.Context) (err error) {
	keep := os.Getenv("KEEP") == "1"
	self, image := os.Getenv("SELF") == "1", sampleImage
	if self {
		image = selfImage
	}
	docker := hasDocker(ctx, image)
	if self && !docker {
		return errors.New(`building this repository needs Docker; run "scripts/images.sh busybox go"`)
	}
	dir, err := os.MkdirTemp("", "narwhal-demo-")
	if err != nil {
		return err
	}
	d := &demo{dir: dir, binary: filepath.Join(dir, "narwhal"), docker: docker, self: self}
	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", d.binary); err != nil {
		return err
	}
	executor := "docker"
	if !d.docker {
		executor = "process"
	}
	logf("starting three nodes on loopback (%s executor)", executor)
	d.cluster, err = testcluster.Start(ctx, testcluster.Options{Binary: d.binary, Dir: filepath.Join(dir, "nodes"),
		Executor: executor, Keep: keep})
	if err != nil {
		return err
	}
	defer func() {
		if !keep {
			err = errors.Join(err, d.cluster.Close(), os.RemoveAll(dir))
		}
	}()
	if d.client, err = d.cluster.Client(); err != nil {
		return err
	}
	if err := d.run(ctx); err != nil {
		return err
	}
	if keep {
		d.printUsage()
	}
	return nil
}

func logf(format string, args ...any) { fmt.Printf("demo: "+format+"\n", args...) }

// hasDocker reports whether Docker is available and has the images from scripts/images.sh.
func hasDocker(ctx context.Context, goImage string) bool {
	for _, image := range []string{"narwhal/busybox:test", goImage} {
		inspect := exec.CommandContext(ctx, "docker", "image", "inspect", "--format", "{{.Id}}", image)
		if out, err := inspect.CombinedOutput(); err != nil {
			logf("Docker or the image %s is not available (%s); steps will run as plain processes, without isolation",
				image, strings.TrimSpace(string(out)))
			return false
		}
	}
	return true
}

// run starts the builds, kills the leader and prints the results.
func (d *demo) run(ctx context.Context) error {
	start := time.Now()
	if err := d.pushProject(ctx); err != nil {
		return err
	}
	if err := d.startSmallBuilds(ctx); err != nil {
		return err
	}
	if err := d.waitAssigned(ctx); err != nil {
		return err
	}
	leader, err := d.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	logf("killing the leader, %s, with SIGKILL while jobs are queued and running", leader.Name)
	killed := time.Now()
	if err := leader.Kill(); err != nil {
		return err
	}
	if d.client, err = d.cluster.Client(); err != nil {
		return err
	}
	if err := d.waitAssignedAfter(ctx, killed); err != nil {
		return err
	}
	logf("a new leader is scheduling jobs; restarting %s", leader.Name)
	if err := leader.Start(ctx); err != nil {
		return err
	}
	builds, err := d.waitBuilds(ctx)
	if err != nil {
		return err
	}
	return d.printResults(builds, killed, start)
}

func (d *demo) startSmallBuilds(ctx context.Context) error {
	repo, err := testcluster.NewRepository(filepath.Join(d.dir, "small"), "demo/small")
	if err != nil {
		return err
	}
	_, err = repo.Commit("first", map[string]string{
		"narwhal.yml": smallPipeline,
	})
	if err != nil {
		return err
	}
	shas, err := repo.Commits(smallBuilds)
	if err != nil {
		return err
	}
	logf("starting %d small builds", len(shas))
	for i, sha := range shas {
		build, err := d.client.CreateBuild(ctx, api.NewBuild{Repo: repo.Name, CloneURL: repo.URL(), SHA: sha,
			Ref: "refs/heads/main"}, fmt.Sprintf("demo-%d", i))
		if err != nil {
			return err
		}
		d.ids = append(d.ids, build.ID)
	}
	return nil
}

// waitAssigned waits until three jobs are assigned. It does not wait for them to run, because a slow Docker daemon
// may never run that many at once.
func (d *demo) waitAssigned(ctx context.Context) error {
	return testcluster.Await(ctx, "jobs to be assigned", func(ctx context.Context) (bool, error) {
		s, err := d.client.Status(ctx)
		return s.Jobs.Placed >= 3, err
	})
}

func (d *demo) waitAssignedAfter(ctx context.Context, killed time.Time) error {
	return testcluster.Await(ctx, "an assignment after the kill", func(ctx context.Context) (bool, error) {
		page, err := d.client.Jobs(ctx, client.Filter{Limit: 200})
		for _, j := range page.Jobs {
			if a := j.Attempts; len(a) > 0 && a[len(a)-1].AssignedAt.After(killed) {
				return true, nil
			}
		}
		return false, err
	})
}

func (d *demo) waitBuilds(ctx context.Context) ([]api.Build, error) {
	var out []api.Build
	for _, id := range d.ids {
		var last api.Build
		err := d.client.FollowBuild(ctx, id, func(b api.Build) error { last = b; return nil })
		if err != nil {
			return nil, fmt.Errorf("follow build %d: %w", id, err)
		}
		out = append(out, last)
	}
	return out, nil
}

// printResults prints each build and the totals. It returns an error if a build was lost or duplicated.
func (d *demo) printResults(builds []api.Build, killed, start time.Time) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BUILD\tREPOSITORY\tCOMMIT\tNODES\tRESULT\tTIME")
	for _, b := range builds {
		fmt.Fprintf(w, "%d\t%s\t%.8s\t%s\t%s\t%s\n",
			b.ID, b.Repo, b.SHA, nodeNames(b), b.Status, b.EndedAt.Sub(b.CreatedAt).Round(100*time.Millisecond))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	result := testcluster.CheckFailover(builds, killed)
	for _, b := range result.Lost {
		logf("build %d %s: %s", b.ID, b.Status, b.Reason)
	}
	logf("scheduling resumed %s after the kill", result.NextDispatch.Round(time.Millisecond))
	logf("builds %d, lost %d, duplicated %d, total time %s",
		len(builds), len(result.Lost), result.Duplicated, time.Since(start).Round(time.Second))
	if len(result.Lost) > 0 || result.Duplicated > 0 {
		return errors.New("a build was lost or duplicated")
	}
	return nil
}

// nodeNames returns the nodes that ran the build's jobs, in order and separated by commas.
func nodeNames(b api.Build) string {
	var names []string
	for _, j := range b.Jobs {
		for _, a := range j.Attempts {
			if name := a.NodeName; j.Kind == fsm.KindRun && (len(names) == 0 || names[len(names)-1] != name) {
				names = append(names, name)
			}
		}
	}
	return strings.Join(names, ",")
}

func (d *demo) printUsage() {
	fmt.Printf("\nThe cluster is still running on these nodes:\n")
	for _, n := range d.cluster.Nodes {
		fmt.Printf("  %s  %s  process %d  data %s\n", n.Name, n.API, n.PID(), n.Dir)
	}
	fmt.Printf("Try:\n  export NARWHAL_ADDR=%s NARWHAL_TOKEN=%s\n", d.cluster.Nodes[0].API, d.cluster.Nodes[0].Token)
	for _, args := range []string{"status", "builds", "build " + fmt.Sprint(d.ids[0]), "logs " + fmt.Sprint(d.ids[0]), "nodes", "push"} {
		fmt.Printf("  %s %s\n", d.binary, args)
	}
	for line := range strings.SplitSeq(d.cluster.Nodes[0].Log(), "\n") {
		if strings.HasPrefix(line, "open (once):") {
			fmt.Println(line)
		}
	}
}
