package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestCLI runs the scripts in testdata/cli in parallel against one cluster. Nodes n1 to n3 stay up, although n3 is
// drained for a while. Node n4 exists so that one script can make it leave. Scripts can use these commands in
// addition to those of testscript:
//
//	exits STATUS COMMAND…  run COMMAND and expect this exit status
//	json [PATH=VALUE…]     expect one or more JSON values on stdout; the last must have these fields
//	keep NAME              set $NAME to the trimmed stdout
//	fill FILE…             replace $WORK in the files with the script's directory
//	await FILE TEXT        wait until FILE exists and contains TEXT
//	runs JOB               wait until the job with this ID is running
//	held REPO JOB [STEP]   wait until the named job, or its step, is awaiting approval;
//	                       set $HELD to the job's ID and $HELDBUILD to its build's
func TestCLI(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{ApplyDelay: followerDelay})
	n4, err := tc.Add(deadline(t, waitTimeout))
	must(t, err)
	settle(t, tc)
	testscript.Run(t, testscript.Params{
		Dir: filepath.Join("testdata", "cli"),
		Setup: func(env *testscript.Env) error {
			set := func(name, value string) { env.Setenv(name, value) }
			set("PATH", filepath.Dir(binary)+string(filepath.ListSeparator)+env.Getenv("PATH"))
			set("HOME", env.WorkDir)
			set("NARWHAL_ADDR", tc.Nodes[0].API)
			set("NARWHAL_DATA_DIR", tc.Nodes[0].Dir)
			set("TOKEN", tc.Nodes[0].Token)
			set("N2", tc.Nodes[1].API)
			set("N4", n4.API)
			for _, role := range []string{"AUTHOR", "COMMITTER"} {
				set("GIT_"+role+"_NAME", "lab")
				set("GIT_"+role+"_EMAIL", "lab@example.org")
			}
			set("GIT_CONFIG_NOSYSTEM", "1")
			return nil
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"exits": exits, "json": isJSON, "keep": keepStdout, "fill": fillWorkDir, "await": awaitFile,
			"held": heldJob(nodeClient(t, tc.Nodes[0])), "runs": runningJob(nodeClient(t, tc.Nodes[0])),
		},
		RequireExplicitExec: true,
	})
}

func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits STATUS COMMAND…")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		var exit *exec.ExitError
		if !errors.As(err, &exit) {
			ts.Fatalf("%v", err)
		}
		got = exit.ExitCode()
	}
	if got != want {
		ts.Fatalf("exit status %d, want %d", got, want)
	}
}

func isJSON(ts *testscript.TestScript, neg bool, args []string) {
	if neg {
		ts.Fatalf("usage: json [PATH=VALUE…]")
	}
	dec := json.NewDecoder(strings.NewReader(ts.ReadFile("stdout")))
	var last any
	for n := 0; ; n++ {
		var v any
		err := dec.Decode(&v)
		if errors.Is(err, io.EOF) && n > 0 {
			break
		}
		if err != nil {
			ts.Fatalf("value %d: %v", n+1, err)
		}
		last = v
	}
	for _, arg := range args {
		path, want, _ := strings.Cut(arg, "=")
		if got := fmt.Sprint(jsonPath(last, path)); got != want {
			ts.Fatalf("%s is %s, want %s", path, got, want)
		}
	}
}

// jsonPath returns the value at a path such as jobs.0.status, or nil.
func jsonPath(v any, path string) any {
	for key := range strings.SplitSeq(path, ".") {
		switch in := v.(type) {
		case map[string]any:
			v = in[key]
		case []any:
			i, err := strconv.Atoi(key)
			if err != nil || i >= len(in) {
				return nil
			}
			v = in[i]
		default:
			return nil
		}
	}
	return v
}

func keepStdout(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: keep NAME")
	}
	ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile("stdout")))
}

func fillWorkDir(ts *testscript.TestScript, neg bool, args []string) {
	if neg {
		ts.Fatalf("usage: fill FILE…")
	}
	for _, file := range args {
		ts.Check(os.WriteFile(ts.MkAbs(file), []byte(strings.ReplaceAll(ts.ReadFile(file), "$WORK", ts.Getenv("WORK"))), 0o644))
	}
}

func awaitFile(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: await FILE TEXT")
	}
	for end := time.Now().Add(waitTimeout); ; time.Sleep(20 * time.Millisecond) {
		data, err := os.ReadFile(ts.MkAbs(args[0]))
		switch {
		case err == nil && bytes.Contains(data, []byte(args[1])):
			return
		case err != nil && !errors.Is(err, os.ErrNotExist), time.Now().After(end):
			ts.Fatalf("%s does not contain %q: %q, %v", args[0], args[1], data, err)
		}
	}
}

// runningJob returns the runs command, which waits until the cluster records a job as running. Its step may produce
// output before that.
func runningJob(c *client.Client) func(ts *testscript.TestScript, neg bool, args []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) != 1 {
			ts.Fatalf("usage: runs JOB")
		}
		id, err := fsm.ParseJobID(args[0])
		ts.Check(err)
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		ts.Check(testcluster.Await(ctx, "job "+args[0]+" to run", func(ctx context.Context) (bool, error) {
			j, err := c.Job(ctx, id)
			return j.Status == fsm.Running, err
		}))
	}
}

func heldJob(c *client.Client) func(ts *testscript.TestScript, neg bool, args []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) != 2 && len(args) != 3 {
			ts.Fatalf("usage: held REPO JOB [STEP]")
		}
		status := fsm.Held
		if len(args) == 3 {
			status = fsm.Running
		}
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		ts.Check(testcluster.Await(ctx, "job "+args[1]+" to be held", func(ctx context.Context) (bool, error) {
			list, err := c.Jobs(ctx, client.Filter{Status: status, Limit: 200})
			for _, j := range list.Jobs {
				if j.Repo == args[0] && j.Name == args[1] && (len(args) == 2 || slices.Contains(j.Waiting, args[2])) {
					ts.Setenv("HELD", j.ID.String())
					ts.Setenv("HELDBUILD", fmt.Sprint(j.Build))
					return true, nil
				}
			}
			return false, err
		}))
	}
}
